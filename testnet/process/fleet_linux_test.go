package process_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// fleetHosts are the machines of the checklist. Each has its own network, processes, users, /etc and /var/lib, and no route to the outside.
var fleetHosts = []string{"edge-1.example", "edge-2.example", "edge-3.example", "edge-4.example", "monitor.example", "redis.example", "laptop"}

// fleet is what a reader of the checklist starts with. testdata/checklist has the stand-ins for ssh, systemctl and the editor.
type fleet struct {
	*process.Network
	t          *testing.T
	dir        string
	imitations string         // URL of KV and PagerDuty
	pages      program.Output // what PagerDuty has received
}

func newFleet(t *testing.T) *fleet {
	for _, tool := range []string{"rsync", "curl", "openssl", "nsenter", "setpriv", "redis-server", "node"} {
		tier.Tool(t, tool)
	}
	prometheus := tier.Tool(t, "prometheus")
	alertmanager := tier.Tool(t, "alertmanager", "prometheus-alertmanager")
	f := &fleet{Network: process.NewNetwork(t, len(fleetHosts)), t: t}
	var err error
	f.dir, err = os.MkdirTemp("/tmp", "checklist-") // unprivileged users cannot enter t.TempDir
	f.must(err)
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := f.command("sh", "-c", "tail -n 20 $FLEET/*/run/*.log").CombinedOutput()
			t.Logf("%s", logs)
		}
		f.must(os.RemoveAll(f.dir))
	})
	hosts := "127.0.0.1 localhost\n"
	for i, name := range fleetHosts {
		hosts += f.Machine(i).Addr + " " + name + "\n"
	}
	out, err := f.command("bash", "-ec", `
		install -Dt $FLEET/bin testdata/checklist/* "$1" "$2"
		install "$3" $FLEET/bin/alertmanager
		cd $FLEET; chmod 755 .; echo "$0" >hosts
		openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=redis -addext subjectAltName=DNS:redis.example -keyout redis.key -out redis.pem`,
		hosts, process.Binary(t), prometheus, alertmanager).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for i, name := range fleetHosts {
		f.boot(f.Machine(i), name)
	}
	f.imitate()
	f.run("ssh redis.example systemctl start redis; ssh monitor.example systemctl start monitoring")
	f.await("curl -fs monitor.example:9090/-/ready; curl -fs monitor.example:9093/-/ready")
	return f
}

func (f *fleet) boot(m process.Machine, name string) {
	cmd := f.command(append(m.Wrap(), "unshare", "--mount", "--pid", "--kill-child", "boot", name)...)
	cmd.Stderr = os.Stderr
	child, err := program.Run(cmd)
	f.must(err)
	f.t.Cleanup(child.Kill)
	f.must(os.WriteFile(filepath.Join(f.dir, name+".pid"), fmt.Append(nil, cmd.Process.Pid), 0o600))
	f.eventually(func() error {
		_, err := os.Stat(filepath.Join(f.dir, name, "run/booted"))
		return err
	})
}

func (f *fleet) imitate() {
	mux := http.NewServeMux()
	mux.Handle("/", kv.New(kv.Config{Account: "your-account-id", Namespace: "your-namespace-id", Token: "your-kv-token"}))
	mux.HandleFunc("/pagerduty", func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(&f.pages, r.Body) })
	l, err := new(net.ListenConfig).Listen(f.t.Context(), "tcp", f.Host()+":0")
	f.must(err)
	server := &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(l) }()
	f.t.Cleanup(func() { f.must(server.Close()) })
	f.imitations = "http://" + l.Addr().String()
}

func (f *fleet) command(words ...string) *exec.Cmd {
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Env = []string{"FLEET=" + f.dir, "PATH=" + f.dir + "/bin:" + os.Getenv("PATH")}
	return cmd
}

// try runs a script on the reader's machine. Every command must succeed, and the output must contain each of want.
func (f *fleet) try(script string, want ...string) (string, error) {
	// Only the network and the names are the laptop's: ssh could not leave its PID namespace.
	const enter = `exec nsenter -t $(cat $FLEET/laptop.pid) --net --mount env IMITATIONS=$0 bash -ec "cd $FLEET; $1"`
	out, err := f.command("sh", "-c", enter, f.imitations, script).CombinedOutput()
	for _, text := range want {
		if err == nil && !strings.Contains(string(out), text) {
			err = fmt.Errorf("the output lacks %q", text)
		}
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", script, err, out)
	}
	return string(out), nil
}

func (f *fleet) run(script string, want ...string) string {
	f.t.Helper()
	out, err := f.try(script, want...)
	f.must(err)
	f.t.Logf("%s\n%s", script, out)
	return out
}

func (f *fleet) await(script string, want ...string) {
	f.t.Helper()
	f.eventually(func() error {
		_, err := f.try(script, want...)
		return err
	})
}

func (f *fleet) eventually(try func() error) {
	f.t.Helper()
	end := time.Now().Add(5 * time.Minute)
	for err := try(); err != nil; err = try() {
		if time.Now().After(end) {
			f.t.Fatal(err)
		}
		time.Sleep(time.Second)
	}
}

func (f *fleet) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}
