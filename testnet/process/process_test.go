package process_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func TestMain(m *testing.M) {
	code := m.Run()
	process.Cleanup()
	os.Exit(code)
}

// A level is a count of takes: a token comes back after an hour.
const hourly = "version: 1\nlimits: [{name: g, capacity: 100, refill_rate: 1/h}]\n"

// soon is how long a test waits for what takes a second on a quiet machine.
const soon = time.Minute

func TestAKilledNodeKeepsItsBuckets(t *testing.T) {
	n := process.Start(t, process.Options{Config: hourly})
	for range 60 {
		n.Take("g", "alice")
	}
	n.Snapshot()
	n.Kill()
	n.Restart()
	n.Ready(soon)
	if left := n.Tokens("g", "alice"); left != 40 {
		t.Errorf("%v tokens are left, want 40", left)
	}
}

// SIGTERM loses nothing, though no snapshot was due.
func TestACleanStopKeepsTheLastTake(t *testing.T) {
	n := process.Start(t, process.Options{Config: hourly + "persist: {snapshot_every: 1h}\n"})
	n.Take("g", "alice")
	n.Stop()
	n.Restart()
	n.Ready(soon)
	if left := n.Tokens("g", "alice"); left != 99 {
		t.Errorf("%v tokens are left, want 99", left)
	}
}

// three starts three nodes that know each other. on may give them machines.
func three(t *testing.T, config string, on *process.Network) (nodes []*process.Node) {
	t.Helper()
	for i := range 3 {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Config: config}
		if on != nil {
			o.Machine = on.Machine(i)
		}
		if i > 0 {
			o.Join = []string{nodes[0].Gossip}
		}
		nodes = append(nodes, process.Start(t, o))
	}
	whole(nodes)
	return nodes
}

type clusterBody struct {
	Expected  int `json:"expected_members"`
	Reachable int `json:"reachable_members"`
	Policies  map[string]struct {
		Speed float64 `json:"speed"`  // of the refill clock
		OwnMS float64 `json:"own_ms"` // what this node has added to it
	} `json:"policies"`
}

// whole waits until each node is ready, reaches the others, and sees the full refill.
func whole(nodes []*process.Node) {
	for _, n := range nodes {
		n.Ready(soon)
		n.Eventually(soon, "sees a whole cluster", func() bool {
			var c clusterBody
			return n.Get("/v1/cluster", &c) && c.Expected == len(nodes) && c.Reachable == len(nodes) && c.Policies["quorum"].Speed > 0.97
		})
	}
}

// level waits until all nodes show so many tokens.
func level(nodes []*process.Node, key string, want float64) {
	for _, n := range nodes {
		n.Eventually(soon, fmt.Sprintf("shows %v tokens of %s", want, key), func() bool { return n.Tokens("g", key) == want })
	}
}

// Clients take at all nodes at once until nothing is left. Each node counts every take, and all together admit
// what one would, and a little that was on its way.
func TestThreeNodesHoldOneLimit(t *testing.T) {
	const capacity = 1000
	nodes := three(t, fmt.Sprintf("version: 1\nlimits: [{name: g, capacity: %d, refill_rate: 1/h}]\n", capacity), nil)
	var admitted atomic.Int64
	var clients sync.WaitGroup
	for _, n := range nodes {
		clients.Go(func() {
			for {
				taken, ok := n.Take("g", "hot")
				if !ok {
					t.Errorf("%s does not answer", n.Node)
				}
				if !taken.Allowed {
					return
				}
				admitted.Add(1)
				time.Sleep(3 * time.Millisecond)
			}
		})
	}
	clients.Wait()
	level(nodes, "hot", capacity-float64(admitted.Load()))
	t.Logf("%d admitted of %d", admitted.Load(), capacity)
	if n := admitted.Load(); n < capacity || n > capacity*3/2 {
		t.Errorf("%d admitted of %d", n, capacity)
	}
}

// A process that is stopped for some seconds does not add them to the refill when it goes on: the others
// have. So all together add no more than the time that passes.
func TestAPausedNodeRefillsNothingLater(t *testing.T) {
	t.Parallel()
	nodes := three(t, hourly+"gossip: {lease: 1s}\n", nil)
	added := func() (sum float64) {
		for _, n := range nodes {
			var c clusterBody
			if !n.Get("/v1/cluster", &c) {
				t.Fatalf("%s does not answer", n.Node)
			}
			sum += c.Policies["quorum"].OwnMS
		}
		return sum
	}
	began, before := time.Now(), added()
	nodes[1].Pause()
	time.Sleep(6 * time.Second)
	nodes[1].Resume()
	whole(nodes)
	grew := added() - before
	passed := float64(time.Since(began).Milliseconds())
	t.Logf("%.0f ms added in %.0f ms", grew, passed)
	if grew > passed+100 {
		t.Errorf("%.0f ms added in %.0f ms", grew, passed)
	}
}

// One of three is cut off. It knows, also after a kill -9: it is not ready, and its backup serves. The others
// refill for it. Then all count the takes of both sides.
func TestOneOfThreeIsCutOff(t *testing.T) {
	t.Parallel()
	network := process.NewNetwork(t, 3)
	nodes := three(t, `version: 1
limits:
  - {name: g, capacity: 100, refill_rate: 1/h}
  - {name: guarded, capacity: 10, refill_rate: 100, on_partition: quorum, backup: {capacity: 10, refill_rate: 1}}
api: {require_token: false}
gossip: {lease: 1s, keys: [`+process.GossipKey+`]}
`, network)
	a, lone := nodes[0], nodes[2]
	lone.Take("g", "alice")
	level(nodes, "alice", 99)

	network.Cut(0, 2)
	network.Cut(1, 2)
	lone.Eventually(soon, "is not ready", func() bool { return lone.Status("/readyz") == http.StatusServiceUnavailable })
	lone.Eventually(soon, "serves by its backup", func() bool { taken, _ := lone.Take("guarded", "bob"); return taken.Backup })
	a.Eventually(soon, "refills in full", func() bool {
		var c clusterBody
		return a.Get("/v1/cluster", &c) && c.Reachable == 2 && c.Policies["quorum"].Speed > 0.97
	})
	if status := a.Status("/readyz"); status != http.StatusOK {
		t.Errorf("the majority is not ready: %d", status)
	}
	a.Take("g", "alice")
	lone.Take("g", "alice")
	lone.Snapshot()
	lone.Kill()
	lone.Restart()
	level(nodes[2:], "alice", 98)
	for range 30 { // three leases
		var c clusterBody
		if lone.Get("/v1/cluster", &c); c.Expected != 3 || lone.Status("/readyz") != http.StatusServiceUnavailable {
			t.Fatalf("restarted in a minority, it believes: %+v", c)
		}
		time.Sleep(100 * time.Millisecond)
	}
	network.Heal()
	whole(nodes)
	level(nodes, "alice", 97)
}

// A running cluster switches encryption on by three rolling restarts. The two other nodes stay ready, and
// serve every take.
func TestEncryptionIsSwitchedOnByRollingRestarts(t *testing.T) {
	t.Parallel()
	nodes := three(t, hourly, nil)
	for _, gossip := range []string{"keys: [%s], encryption: accept", "keys: [%s], encryption: send", "keys: [%s]"} {
		for i, n := range nodes {
			others := slices.Delete(slices.Clone(nodes), i, i+1)
			serve := func() bool {
				for _, other := range others {
					_, ok := other.Take("g", "bob")
					if status := other.Status("/readyz"); !ok || status != http.StatusOK {
						t.Errorf("%s while %s restarts: ready %d, took %v", other.Node, n.Node, status, ok)
					}
				}
				return true
			}
			n.Stop()
			serve()
			n.Config = hourly + "api: {require_token: false}\ngossip: {" + fmt.Sprintf(gossip, process.GossipKey) + "}\n"
			n.Restart()
			n.Eventually(soon, "is back", func() bool { return serve() && n.Status("/readyz") == http.StatusOK })
			whole(nodes)
		}
	}
	nodes[0].Take("g", "alice")
	level(nodes, "alice", 99)
}

// A full disk ends neither the node nor a take. When there is room again, snapshots are.
func TestAFullDisk(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs Linux's tmpfs")
	}
	t.Parallel()
	dir := t.TempDir()
	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=2m", "tmpfs", dir).CombinedOutput(); err != nil {
		tier.Missing(t, "mounting a small disk needs root: %v: %s", err, out)
	}
	t.Cleanup(func() { exec.Command("umount", "--lazy", dir).Run() })
	n := process.Start(t, process.Options{Dir: dir, Config: hourly})
	ballast := filepath.Join(dir, "ballast")
	os.WriteFile(ballast, make([]byte, 4<<20), 0o600) // as much of it as fits
	for i := range 3000 {
		if _, ok := n.Take("g", fmt.Sprint("key-", i)); !ok {
			t.Fatal("no answer")
		}
	}
	if n.Snapshot() {
		t.Error("a snapshot fitted on a full disk")
	}
	os.Remove(ballast)
	n.Eventually(soon, "stores again", n.Snapshot)
	n.Kill()
	n.Restart()
	n.Ready(soon)
	if left := n.Tokens("g", "key-2999"); left != 99 {
		t.Errorf("%v tokens are left, want 99", left)
	}
}
