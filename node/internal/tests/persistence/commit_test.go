package persistence

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/seeds"
)

const journalDir = "journal" // under the data directory

// takeAndPack takes half of alice's hourly tokens, and returns the buckets as a write.
func takeAndPack(m *harness.Machine) (batches []durable.Batch) {
	m.Take("hourly", "alice", 500)
	segment := []int{m.Find("hourly").Segment("alice")}
	err := m.Buckets().Save(m.T.Context(), segment, durable.MaxBatch, func(_ int, b []byte) error {
		batches = append(batches, durable.Batch{Kind: 1, Data: append([]byte(nil), b...)})
		return nil
	})
	if err != nil {
		m.T.Fatal(err)
	}
	return batches
}

func wantCommit(m *harness.Machine, batches []durable.Batch, want durable.Receipt) {
	m.T.Helper()
	if got, err := m.Node.Committer().Commit(m.T.Context(), batches); err != nil || got != want {
		m.T.Fatalf("commit = %+v, %v; want %+v", got, err, want)
	}
}

func wantHalfTaken(m *harness.Machine) {
	m.T.Helper()
	if d, err := m.Take("hourly", "alice", 600); err != nil || d.Allowed {
		m.T.Errorf("%s has lost the write: %+v, %v", m.Config.Node, d, err)
	}
}

func journalFiles(m *harness.Machine) []string {
	files, _ := filepath.Glob(filepath.Join(m.Config.DataDir, journalDir, "*"))
	return files
}

func TestCommittedWriteSurvivesCrash(t *testing.T) {
	harness.WithoutSnapshots(t, 1, func(*config.Config) {}, func(_ *testing.T, ms []*harness.Machine) {
		m := ms[0]
		wantCommit(m, takeAndPack(m), durable.Receipt{Nodes: 1, Synced: true})
		for range 2 { // a replay does not consume the journal
			harness.Kill(m)
			m.Start()
			wantHalfTaken(m)
		}
	})
}

func TestPeersJournalCommittedWrite(t *testing.T) {
	harness.WithoutSnapshots(t, 3, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
		harness.Partition(ms[0].Net, true, ms[2], ms[0], ms[1])
		wantCommit(ms[0], takeAndPack(ms[0]), durable.Receipt{Nodes: 2, Synced: true, Lacking: true})
		harness.Kill(ms...)
		if err := os.RemoveAll(filepath.Join(ms[0].Config.DataDir, journalDir)); err != nil {
			t.Fatal(err)
		}
		harness.StartAll(ms...)
		wantHalfTaken(ms[0])
	})
}

func TestLargeWriteReachesPeers(t *testing.T) {
	seeds.SkipSlow(t)
	harness.WithoutSnapshots(t, 2, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
		for i := range 20_000 {
			ms[0].Take("hourly", time.Duration(i).String(), 1)
		}
		all := make([]int, limiter.Segments)
		for i := range all {
			all[i] = i
		}
		var batches []durable.Batch
		for size := 0; size < 8*durable.MaxBatch; {
			_ = ms[0].Buckets().Save(t.Context(), all, durable.MaxBatch, func(_ int, b []byte) error {
				batches, size = append(batches, durable.Batch{Kind: 1, Data: append([]byte(nil), b...)}), size+len(b)
				return nil
			})
		}
		wantCommit(ms[0], batches, durable.Receipt{Nodes: 2, Synced: true})
	})
}

func TestCommitFailsOnlyIfNeitherDiskNorPeerTakesIt(t *testing.T) {
	harness.WithoutSnapshots(t, 2, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
		m := ms[0]
		if err := os.WriteFile(filepath.Join(m.Config.DataDir, journalDir), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		batches := takeAndPack(m)
		wantCommit(m, batches, durable.Receipt{Nodes: 2})
		harness.Partition(m.Net, true, m, ms[1])
		var refusal *api.Refusal
		if _, err := m.Node.Committer().Commit(durable.WithoutMajority(t.Context()), batches); !errors.As(err, &refusal) || refusal.Status != http.StatusServiceUnavailable {
			t.Errorf("got %v, want 503", err)
		}
	})
}

func TestNodeWithoutSnapshotsHasNoJournal(t *testing.T) {
	for name, set := range map[string]func(*config.Config){
		"no backend":        func(c *config.Config) { c.Persist.Backend = config.BackendNone },
		"no data directory": func(c *config.Config) { c.DataDir = "" },
	} {
		t.Run(name, func(t *testing.T) {
			harness.WithoutSnapshots(t, 1, set, func(_ *testing.T, ms []*harness.Machine) {
				wantCommit(ms[0], takeAndPack(ms[0]), durable.Receipt{Nodes: 1})
			})
		})
	}
}

func TestJournalIsTruncatedOnceTheNodesOwnStoreHasTheWrite(t *testing.T) {
	down := &persist.Error{Store: "kv", Op: "put", Kind: persist.Failed, Err: errors.New("down")}
	for _, c := range []struct {
		name                   string
		shared, fails, remains bool
	}{
		{name: "local store"},
		{name: "local store fails", fails: true, remains: true},
		{name: "shared store fails", shared: true, fails: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			primary := fixture.NewSharedStore(t)
			stores := &config.Stores{Primary: primary, Shared: c.shared}
			if c.shared {
				stores.Disk, _ = disk.Open("disk", t.TempDir())
			}
			harness.WithoutSnapshots(t, 1, func(cfg *config.Config) { cfg.Stores = stores }, func(t *testing.T, ms []*harness.Machine) {
				m := ms[0]
				if c.fails {
					primary.Err.Store(down)
				}
				wantCommit(m, takeAndPack(m), durable.Receipt{Nodes: 1, Synced: true})
				_ = m.Snapshot(t.Context())
				if files := journalFiles(m); len(files) > 0 != c.remains {
					t.Errorf("journal files: %q", files)
				}
				primary.Err.Store(nil)
				m.Stop()
				if files := journalFiles(m); len(files) > 0 {
					t.Errorf("after a clean stop: %q", files)
				}
				m.Start()
			})
		})
	}
}
