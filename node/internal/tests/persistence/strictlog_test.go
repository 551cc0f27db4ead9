package persistence

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const loggedQuota = "limits: [{name: credits, key: org, capacity: 10, window: lifetime, strict: true}]"

func raftID(o *harness.Operator) uint64 {
	return o.Node.LogStore().Info().Self.ID
}

func logContains(o *harness.Operator, text string) bool {
	files, _ := filepath.Glob(filepath.Join(o.Config.DataDir, "log", "*"))
	for _, file := range files {
		if b, _ := os.ReadFile(file); bytes.Contains(b, []byte(text)) {
			return true
		}
	}
	return false
}

func TestAnErasedNameLeavesTheLogWhileAVoterIsDown(t *testing.T) {
	harness.Story(t, 3, loggedQuota, func(_ *memnet.Network, nodes []*harness.Operator) {
		harness.Kill(nodes[2].Machine)
		defer nodes[2].Start()
		nodes[0].OK("POST /v1/take/credits/acme-corp")
		if !logContains(nodes[0], "acme-corp") {
			t.Error("the take is not in the log")
		}
		nodes[0].OK("POST /-/erase/org=acme-corp")
		for i, o := range nodes[:2] {
			o.OK("POST /-/snapshot")
			if logContains(o, "acme-corp") {
				t.Errorf("the name is still in the log of node %d", i)
			}
		}
	})
}

func TestAVoterKeepsItsRaftIDOnlyWithItsSnapshot(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		t.Run(fmt.Sprint("deleted=", deleted), func(t *testing.T) {
			harness.Story(t, 3, loggedQuota, func(_ *memnet.Network, nodes []*harness.Operator) {
				o := nodes[2]
				for used := range 3 {
					o.OK("POST /v1/take/credits/acme", "POST /-/snapshot")
					time.Sleep(1234 * time.Millisecond)
					before := raftID(o)
					harness.Kill(o.Machine)
					if deleted {
						os.RemoveAll(filepath.Join(o.Config.DataDir, "snapshots"))
					}
					o.Start()
					time.Sleep(5 * time.Second)
					if changed := raftID(o) != before; changed != deleted {
						t.Errorf("the ID has changed: %v", changed)
					}
					o.Want("GET /v1/buckets/credits/acme", fmt.Sprintf(`"used":%d,`, used+1))
				}
			})
		})
	}
}

func TestALogStaysInMemoryWithoutSnapshots(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		machines := harness.StartCluster(t, net, 1, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, loggedQuota))
			c.Persist.Backend, c.Stores = config.BackendNone, nil
		})
		defer harness.StopAll(machines...)
		harness.NewOperator(machines[0]).OK("POST /v1/take/credits/acme")
		if _, err := os.Stat(filepath.Join(machines[0].Config.DataDir, "log")); err == nil {
			t.Error("the log is stored, although nothing would truncate it")
		}
	})
}

// An older release replaces the snapshot that the log builds on, and saves the file "term" without
// the stamp at its end.
func TestAReplacedSnapshotIsAnErrorUnlessAnOlderReleaseHasRun(t *testing.T) {
	for _, rolledBack := range []bool{false, true} {
		t.Run(fmt.Sprint("rolledBack=", rolledBack), func(t *testing.T) {
			harness.Story(t, 3, loggedQuota, func(_ *memnet.Network, nodes []*harness.Operator) {
				o := nodes[2]
				o.OK("POST /v1/take/credits/acme", "POST /-/snapshot")
				before := raftID(o)
				harness.Kill(o.Machine)
				err := os.RemoveAll(filepath.Join(o.Config.DataDir, "snapshots"))
				if err == nil && rolledBack {
					err = editFile(filepath.Join(o.Config.DataDir, "term"), func(b []byte) []byte { return bytes.TrimSuffix(b, []byte("log")) })
				}
				if err != nil {
					t.Fatal(err)
				}
				o.Start()
				time.Sleep(5 * time.Second)
				if logged := strings.Contains(o.Log.String(), "level=ERROR"); logged == rolledBack {
					t.Errorf("an error was logged: %v\n%s", logged, o.Log)
				}
				if raftID(o) == before {
					t.Error("the node has kept its Raft ID")
				}
				o.Want("GET /v1/buckets/credits/acme", `"used":1,`)
			})
		})
	}
}
