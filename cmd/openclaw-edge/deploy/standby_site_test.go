package deploy_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	standbyToken  = "the-operator-token-of-both-clusters"
	standbyConfig = `compatibility_level: 2
cluster: %s
gossip: {voters: 3}
admin: {token_env: OPENCLAW_ADMIN_TOKEN}
keys:
  org: {header: X-Org}
limits:
  - {name: ordinary, key: org, capacity: 10000, window: month, warn_at: 80%%}
  - {name: strict, key: org, capacity: 10000, window: month, warn_at: 80%%, strict: true}
  - {name: votes, capacity: 100, refill_rate: 100}
ratings: {limit: votes}
`
)

type edgeCluster []*process.Node

func startEdgeCluster(t *testing.T, name string) (c edgeCluster) {
	for i := range 3 {
		c = append(c, process.Start(t, process.Options{
			Node:   fmt.Sprint(name, "-", i+1),
			Config: fmt.Sprintf(standbyConfig, name),
			Env:    []string{"OPENCLAW_ADMIN_TOKEN=" + standbyToken, "EDGE_WEBHOOK_SECRET=whsec_" + process.GossipKey, "NO_PROXY=*"},
			Region: fmt.Sprint("region-", i+1),
			Hasty:  true,
		}))
	}
	for _, n := range c { // the addresses are known only now
		n.Join = []string{c[0].Gossip, c[1].Gossip, c[2].Gossip}
	}
	c.empty()
	return c
}

func (c edgeCluster) kill() {
	for _, n := range c {
		n.Kill()
	}
}

func (c edgeCluster) restart() {
	for _, n := range c {
		n.Restart()
	}
	for _, n := range c {
		n.Ready(patience)
		n.Eventually(patience, "has a leader", func() bool { return hasLeader(n) })
	}
}

func hasLeader(n *process.Node) bool {
	var cluster api.Cluster
	return n.Get("/v1/cluster", &cluster) && cluster.Coordinator != ""
}

func (c edgeCluster) empty() {
	c.kill()
	for _, n := range c {
		n.Wipe()
	}
	c.restart()
}

// standbySite is the deployment of the guide to a standby cluster. Only its addresses and paths differ.
type standbySite struct {
	*testing.T
	primary, standby edgeCluster
	dir              string
	balancer         string // HAProxy's address
	balancerLog      program.Output

	cronJob, recordFailover string
	failBack                []string // the commands of each step
}

func startStandbySite(t *testing.T) *standbySite {
	haproxy := tier.Tool(t, "haproxy")
	tier.Tool(t, "flock")
	s := &standbySite{T: t, dir: t.TempDir(), balancer: process.FreeAddr(t)}
	s.primary = startEdgeCluster(t, "primary")
	s.standby = startEdgeCluster(t, "standby")

	edits := []string{"/var/lib/edge-copy", s.dir, "/usr/local/bin", s.dir, "/etc/haproxy", s.dir, "10.0.0.1:8080", s.balancer}
	for _, n := range slices.Concat(s.primary, s.standby) {
		edits = append(edits, n.Node+":8080", n.HTTP)
	}
	guide := strings.NewReplacer(edits...).Replace(deployed(t, "../docs/operations/standby.md"))
	guide = regexp.MustCompile("(?m)^ +```").ReplaceAllString(guide, "```")
	commands := blocks(guide, "sh")
	if len(commands) != 5 {
		t.Fatalf("the guide has %d shell blocks, and this test runs 5", len(commands))
	}
	s.recordFailover, s.failBack = commands[1], commands[2:]
	_, s.cronJob, _ = strings.Cut(blocks(guide, "crontab")[0], " root ")
	s.install(s.dir, "edge-copy", commands[0])
	s.install(s.dir, "token", standbyToken+"\n")
	s.install(s.dir, "haproxy.cfg", blocks(guide, "haproxy")[0])

	cmd := exec.Command(haproxy, "-W", "-f", filepath.Join(s.dir, "haproxy.cfg"))
	cmd.Stdout, cmd.Stderr = &s.balancerLog, &s.balancerLog
	child, err := program.Run(cmd)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		child.Kill()
		if t.Failed() {
			t.Logf("log of HAProxy:\n%s", s.balancerLog.String())
		}
	})
	// HAProxy's systemd unit reloads it with this signal.
	s.install(s.dir, "systemctl", fmt.Sprintf("#!/bin/sh\n[ \"$*\" = 'reload haproxy' ] && kill -USR2 %d\n", cmd.Process.Pid))
	return s
}

func (s *standbySite) install(dir, name, text string) {
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o700); err != nil {
		s.Fatal(err)
	}
}

func (s *standbySite) shell(commands string) ([]byte, error) {
	cmd := exec.CommandContext(s.Context(), "sh", "-c", commands)
	cmd.Dir = s.dir
	cmd.Env = []string{"PATH=" + s.dir + ":" + filepath.Dir(s.primary[0].Binary) + ":" + os.Getenv("PATH")}
	return cmd.CombinedOutput()
}

func (s *standbySite) run(commands string) {
	s.Helper()
	if out, err := s.shell(commands); err != nil {
		s.Fatalf("%s: %v\n%s", commands, err, out)
	}
}

func (s *standbySite) wantFailure(commands, message string) {
	s.Helper()
	if out, err := s.shell(commands); err == nil || !strings.Contains(string(out), message) {
		s.Fatalf("%s: %v, want a failure with %q\n%s", commands, err, message, out)
	}
}

// awaitLog calls cause, and waits until HAProxy has logged the message once more.
func (s *standbySite) awaitLog(message string, cause func()) {
	s.Helper()
	before := strings.Count(s.balancerLog.String(), message)
	cause()
	nodetest.Eventually(s, "HAProxy logs "+message, func() bool { return strings.Count(s.balancerLog.String(), message) > before })
}

// reload runs commands that reload HAProxy, and waits until its old process has exited.
func (s *standbySite) reload(commands string) {
	s.Helper()
	s.awaitLog("Former worker", func() { s.run(commands) })
}

// setWebhook replaces the webhook section in the config files of a cluster. Running nodes notice
// the change.
func (s *standbySite) setWebhook(c edgeCluster, section string) {
	for _, n := range c {
		rest, _, _ := strings.Cut(n.Config, "webhook:")
		n.Config = rest + section
		s.install(n.Dir, "config.yaml", n.Config)
	}
}
