package server

import (
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
)

func versionOf(n running) uint64 { _, v := n.API.Limiter.Limits(); return v }

func TestABadFileLeavesTheLimitsInForce(t *testing.T) {
	c := fixture.FileConfig(t, fixture.GoodFile)
	n := startNode(t, c)
	gauge := func() string { return fixture.Call(t, "GET", "http://"+n.MetricsAddr+"/metrics", "").Text }

	fixture.WriteFile(t, c.File, strings.Replace(fixture.GoodFile, "capacity: 5", "capacity: lots", 1))
	a := n.Call(t, "POST", "/-/reload", "")
	fixture.CheckProblem(t, "reload of a bad file", a, 422, c.File+":4:32: limits[0].capacity")
	if !strings.Contains(gauge(), "\nopenclaw_config_last_reload_successful 0\n") {
		t.Error("the metric does not show it")
	}
	if a := n.Call(t, "GET", "/v1/stats", "", "Authorization", fixture.OperatorBearer(t, n.Settings)); !strings.Contains(a.Text, `"file_error":"`+c.File+`:4:32: limits[0].capacity`) {
		t.Errorf("the page does not show it: %s", a.Text)
	}
	if a := n.Call(t, "GET", "/v1/limits", ""); !strings.Contains(a.Text, `"version":7,`) || !strings.Contains(a.Text, `"capacity":5,`) {
		t.Errorf("%s", a.Text)
	}

	fixture.WriteFile(t, c.File, strings.NewReplacer("7", "8", "capacity: 5", "capacity: 6").Replace(fixture.GoodFile))
	if a := n.Call(t, "POST", "/-/reload", ""); a.StatusCode != 200 || a.Text != `{"reloaded":true,"version":8}`+"\n" {
		t.Errorf("%s %s", a.Status, a.Text)
	}
	if !strings.Contains(gauge(), "\nopenclaw_config_last_reload_successful 1\n") {
		t.Error("the metric does not show the good file")
	}
	fixture.WriteFile(t, c.File, strings.Replace(fixture.GoodFile, "7", "8", 1)+"region: mars\n")
	for range 2 { // a caller that asks again hears of it again
		if a := n.Call(t, "POST", "/-/reload?force=true", ""); a.Text != `{"reloaded":true,"version":8,"restart":true,"restart_for":["region"]}`+"\n" {
			t.Errorf("%s %s", a.Status, a.Text)
		}
	}
	nodetest.Eventually(t, "version 8 in force", func() bool { return versionOf(n) == 8 })

	os.Remove(c.File)
	fixture.CheckProblem(t, "reload of no file", n.Call(t, "POST", "/-/reload", ""), 422, "no such file")
}

func TestAChangedFileIsReloadedHoweverItChanged(t *testing.T) {
	seeds.SkipSlow(t)
	c := fixture.FileConfig(t, fixture.GoodFile)
	n := startNode(t, c)

	fixture.WriteFile(t, c.File, strings.Replace(fixture.GoodFile, "7", "8", 1))
	nodetest.Eventually(t, "written in place", func() bool { return versionOf(n) == 8 })

	fixture.WriteFile(t, c.File+".new", strings.Replace(fixture.GoodFile, "7", "9", 1))
	if err := os.Rename(c.File+".new", c.File); err != nil {
		t.Fatal(err)
	}
	nodetest.Eventually(t, "renamed over", func() bool { return versionOf(n) == 9 })

	fixture.WriteFile(t, c.File, strings.Replace(fixture.GoodFile, "7", "10", 1))
	nodetest.Eventually(t, "written in place after the rename", func() bool { return versionOf(n) == 10 })
}

func TestABusyDirectoryDoesNotPostponeAReload(t *testing.T) {
	seeds.SkipSlow(t)
	c := fixture.FileConfig(t, fixture.GoodFile)
	n := startNode(t, c)
	noise := func() { fixture.WriteFile(t, c.File+".log", time.Now().String()) }
	for _, version := range []string{"8", "9"} { // the first may be found by the look at the start
		noise()
		fixture.WriteFile(t, c.File, strings.Replace(fixture.GoodFile, "7", version, 1))
		nodetest.Eventually(t, "reloaded", func() bool { noise(); return fmt.Sprint(versionOf(n)) == version })
	}
}

func TestHangupReloads(t *testing.T) {
	c := fixture.FileConfig(t, fixture.GoodFile)
	log := new(program.Output)
	c.Logger = fixture.TextLogger(log)
	startNode(t, c)
	if err := syscall.Kill(os.Getpid(), syscall.SIGHUP); err != nil { // the same content: no reload of itself
		t.Fatal(err)
	}
	nodetest.Eventually(t, "reloaded", func() bool { return strings.Contains(log.String(), "cause=SIGHUP") })
}

func TestOnlyAChangeOfContentReloads(t *testing.T) {
	s := newTestServer(t, fixture.FileConfig(t, fixture.GoodFile))
	s.Applier.Judge.Accepted.Set(-1) // any reload would set it
	s.reload.changed()
	if got := testutil.ToFloat64(s.Applier.Judge.Accepted); got != -1 {
		t.Error("reloaded for nothing")
	}
	fixture.WriteFile(t, s.Settings.File, strings.Replace(fixture.GoodFile, "7", "8", 1))
	s.reload.changed()
	if got := testutil.ToFloat64(s.Applier.Judge.Accepted); got != 1 {
		t.Errorf("not reloaded: %v", got)
	}
}

// A second node on a machine does without gRPC, and says nothing, until its file has rules for Envoy.
func TestRulesForEnvoyNeedARestartWhereGRPCIsOff(t *testing.T) {
	s := newTestServer(t, fixture.FileConfig(t, fixture.GoodFile))
	s.reload.withoutGRPC()
	fixture.WriteFile(t, s.Settings.File, strings.Replace(fixture.GoodFile, "7", "8", 1))
	if done, err := s.reload.now("test", false); err != nil || done.Restart {
		t.Errorf("without rules: %+v %v", done, err)
	}
	fixture.WriteFile(t, s.Settings.File, strings.Replace(fixture.GoodFile, "7", "9", 1)+"\nenvoy: {domains: {edge: []}}\n")
	if done, err := s.reload.now("test", false); err != nil || !done.Restart {
		t.Errorf("with rules: %+v %v", done, err)
	}
}

// A log file in a watched directory wakes the watcher with every line. So a wake-up must log
// nothing unless a file has changed.
func TestTheWatcherLogsEachFaultOnce(t *testing.T) {
	faults := map[string]func(path string) error{
		"missing":   os.Remove,
		"empty":     func(path string) error { return os.Truncate(path, 0) },
		"invalid":   func(path string) error { return os.WriteFile(path, []byte("{?"), 0o600) },
		"directory": func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o700)) },
	}
	for _, name := range []string{"edge.yaml", "gossip.keys", "cert.pem", "key.pem", "clients.pem"} {
		for fault, spoil := range faults {
			t.Run(name+" "+fault, func(t *testing.T) { checkFaultIsLoggedOnce(t, name, spoil) })
		}
	}
}

func checkFaultIsLoggedOnce(t *testing.T, name string, spoil func(path string) error) {
	s, log := serverWithWatchedFiles(t)
	wake := func() string {
		before := len(log.String())
		s.reload.changed()
		return log.String()[before:]
	}
	path := filepath.Join(filepath.Dir(s.Settings.File), name)
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for range 2 { // a fault that returns is logged again
		edit := func() {
			if name == "gossip.keys" { // it is read only with the config file
				fixture.WriteFile(t, s.Settings.File, fmt.Sprintln(watchedFile, "#", len(log.String())))
			}
		}
		if err := spoil(path); err != nil {
			t.Fatal(err)
		}
		edit()
		if first, second := wake(), wake(); strings.Count(first, "reload failed") != 1 || second != "" {
			t.Fatalf("the first wake-up logged %q, and the second %q", first, second)
		}
		before := strings.Count(log.String(), "reload failed")
		_, _ = s.reload.now("SIGHUP", false)
		if strings.Count(log.String(), "reload failed") == before {
			t.Error("SIGHUP did not log the fault")
		}
		os.Remove(path)
		fixture.WriteFile(t, path, string(good))
		edit()
		if first, second := wake(), wake(); !strings.Contains(first, ": reloaded") || second != "" {
			t.Fatalf("after the repair, the first wake-up logged %q, and the second %q", first, second)
		}
	}
}

const watchedFile = fixture.GoodFile + `gossip: {keys_file: gossip.keys}
tls: {cert: cert.pem, key: key.pem, client_ca: clients.pem}
`

// serverWithWatchedFiles returns a server that is configured by watchedFile, and its log.
func serverWithWatchedFiles(t *testing.T) (*Server, *program.Output) {
	c, ca, log := fixture.FileConfig(t, fixture.GoodFile), certs.New(t, "ours"), new(program.Output)
	dir := filepath.Dir(c.File)
	c.TLS = config.TLS{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem"), ClientCA: filepath.Join(dir, "clients.pem")}
	c.Logger = fixture.TextLogger(log)
	fixture.RenewCertificate(t, dir, ca, 1)
	fixture.WriteFile(t, c.TLS.ClientCA, ca.PEM)
	fixture.WriteFile(t, filepath.Join(dir, "gossip.keys"), base64.StdEncoding.EncodeToString(make([]byte, 32)))
	fixture.WriteFile(t, c.File, watchedFile)
	return newTestServer(t, c), log
}

// Another node may accept the same file later, for example once a plan's last customer has moved.
func TestARejectionEndsOnceTheFilesVersionIsActive(t *testing.T) {
	n := startNode(t, fixture.FileConfig(t, fixture.GoodFile))
	n.Applier.Judge.Record(errors.New("the plan has customers"))
	nodetest.Eventually(t, "the file is accepted", func() bool { return n.Applier.Judge.Fault() == "" })
}
