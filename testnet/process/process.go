// Package process runs real openclaw-edge processes for tests: for signals, disks, other programs and real
// networks. All else belongs into testnet/sim, which plays an hour in a second.
//
// A test with a kill -9. Run it with: go test ./testnet/process -run TestAKilledNodeKeepsItsBuckets -v
//
//	func TestAKilledNodeKeepsItsBuckets(t *testing.T) {
//		n := process.Start(t, process.Options{Config: hourly}) // of process_test.go: 100 tokens, one an hour
//		for range 60 {
//			n.Take("g", "alice")
//		}
//		n.Snapshot() // else a crash loses the last seconds
//		n.Kill() // or Stop, Pause and Resume
//		n.Restart()
//		n.Ready(time.Minute) // it has read its disk
//		if left := n.Tokens("g", "alice"); left != 40 {
//			t.Errorf("%v tokens are left, want 40", left)
//		}
//	}
//
// A second node has Options{Node: "edge-2", Join: []string{n.Gossip}}. NewNetwork gives nodes machines of
// their own, whose links can be cut.
package process

import (
	"cmp"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/wallclock"
)

// GossipKey is for the config of nodes that listen beyond loopback: without a key they refuse to.
const GossipKey = "cXVpdGUgYSBwdWJsaWMga2V5IG9mIG91ciB0ZXN0cyE="

// Options say how to start a node. The zero value is a node on loopback with the built-in limits.
type Options struct {
	Node, Region string   // "": edge-1 in eu
	Join         []string // gossip addresses of others
	Config       string   // YAML; "": built-in limits. It may be changed before a Restart
	Env          []string
	Flags        []string // added to the command line
	Dir          string   // data directory; "": a new one
	Binary       string   // openclaw-edge; "": built from this module
	Machine      Machine  // of a Network; the zero value is this one
	Hasty        bool     // Start does not wait until it is ready
	OwnClock     bool     // Binary sets its own date, so Start need not avoid the end of a window
}

// Addresses are HOST:PORT, the same after each start.
type Addresses struct{ HTTP, Metrics, Gossip string }

// Node is one openclaw-edge and its data directory. What it is told to do and cannot fails the test. Its
// calls over HTTP may be made from any goroutine, the others from the test's.
type Node struct {
	Options
	Addresses
	t      testing.TB
	client *http.Client
	log    program.Output
	child  *program.Child // of the last start
	pid    int
}

const (
	startWithin = 30 * time.Second
	stopWithin  = 30 * time.Second // a node's own deadlines, and a busy machine
)

// Start starts a node that ends with the test, and waits until it is ready. If a quota of the config is about to reset, it waits for that first.
func Start(t testing.TB, o Options) *Node {
	t.Helper()
	if testing.Short() {
		t.Skip("starts real processes; run go test without -short")
	}
	o.Node, o.Region = cmp.Or(o.Node, "edge-1"), cmp.Or(o.Region, "eu")
	if o.Dir == "" {
		o.Dir = t.TempDir()
	}
	if o.Binary == "" {
		o.Binary = Binary(t)
	}
	if !o.OwnClock {
		wallclock.AvoidResets(t, o.Config)
	}
	n := &Node{Options: o, t: t, client: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	if o.Machine.Addr == "" {
		n.Addresses = Addresses{FreeAddr(t), FreeAddr(t), FreeAddr(t)}
	} else {
		n.Move(o.Machine)
	}
	t.Cleanup(func() {
		n.Kill()
		if t.Failed() {
			t.Logf("log of %s:\n%s", n.Node, n.Logs())
		}
	})
	n.Restart()
	if !o.Hasty {
		n.Ready(startWithin)
	}
	return n
}

// Move takes a node that does not run to another machine, with its disk.
func (n *Node) Move(to Machine) {
	n.Machine, n.Addresses = to, Addresses{to.Addr + ":8080", to.Addr + ":9100", to.Addr + ":7946"}
}

// Restart starts a node that does not run, on the disk that it left, and waits until it listens.
func (n *Node) Restart() {
	n.t.Helper()
	host, metricsPort, _ := strings.Cut(n.Metrics, ":")
	words := append(slices.Clone(n.Machine.wrap), n.Binary, "--node", n.Node, "--region", n.Region,
		"--data-dir", n.Dir, "--http", n.HTTP, "--gossip", n.Gossip, "--metrics-port", metricsPort,
		"--grpc", host+":0", "--join", strings.Join(n.Join, ","))
	if n.Config != "" {
		file := filepath.Join(n.Dir, "config.yaml")
		if err := os.WriteFile(file, []byte(n.Config), 0o600); err != nil {
			n.t.Fatal(err)
		}
		words = append(words, "--config", file)
	}
	cmd := exec.Command(words[0], append(words[1:], n.Flags...)...)
	cmd.Env = slices.Concat(os.Environ(), n.voters(), n.Env)
	cmd.Stdout, cmd.Stderr = &n.log, &n.log
	child, err := program.Run(cmd)
	if err != nil {
		n.t.Fatal(err)
	}
	n.child, n.pid = child, cmd.Process.Pid
	n.client.CloseIdleConnections() // those to the last process
	n.Eventually(startWithin, "listens", func() bool { return n.Status("/healthz") == http.StatusOK })
}

// voters returns the variable that a node with a short join list needs, unless its config has the
// setting. With two voters, a node that stops leaves the cluster.
func (n *Node) voters() []string {
	if len(n.Join) == 0 || len(n.Join) > 2 || strings.Contains(n.Config, "voters:") {
		return nil
	}
	return []string{"OPENCLAW_VOTERS=2"}
}

// Eventually polls until ok. It fails the test when the process ends before, or after so long.
func (n *Node) Eventually(within time.Duration, what string, ok func() bool) {
	n.t.Helper()
	for start := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		select {
		case <-n.child.Ended:
			n.t.Fatalf("%s ended before it %s: %v", n.Node, what, n.child.Err)
		default:
		}
		if time.Since(start) > within {
			n.t.Fatalf("%s: not within %v: %s", n.Node, within, what)
		}
	}
}

// Ready waits until the node is ready for traffic.
func (n *Node) Ready(within time.Duration) {
	n.t.Helper()
	n.Eventually(within, "is ready", func() bool { return n.Status("/readyz") == http.StatusOK })
}

// Logs is what the node has written since the first start.
func (n *Node) Logs() string { return n.log.String() }

// PID returns the process ID of the last start.
func (n *Node) PID() int { return n.pid }

// Kill ends the process with SIGKILL, if it runs, and waits.
func (n *Node) Kill() { n.child.Kill() }

// Pause makes the process stand still. Resume lets it go on.
func (n *Node) Pause() {
	n.t.Helper()
	if err := n.child.Pause(); err != nil {
		n.t.Fatal(err)
	}
}

func (n *Node) Resume() { n.child.Signal(syscall.SIGCONT) }

// Stop stops the node with SIGTERM and waits. One that does not end well in time fails the test.
func (n *Node) Stop() {
	n.t.Helper()
	n.child.Signal(syscall.SIGTERM)
	select {
	case <-n.child.Ended:
		if n.child.Err != nil {
			n.t.Errorf("%s ended with %v", n.Node, n.child.Err)
		}
	case <-time.After(stopWithin):
		n.t.Errorf("%s still runs %v after SIGTERM", n.Node, stopWithin)
		n.Kill()
	}
}

// Wipe empties the data directory of a node that does not run.
func (n *Node) Wipe() {
	n.t.Helper()
	if err := os.RemoveAll(n.Dir); err != nil {
		n.t.Fatal(err)
	}
	if err := os.Mkdir(n.Dir, 0o700); err != nil {
		n.t.Fatal(err)
	}
}
