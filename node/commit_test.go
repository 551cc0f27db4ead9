package node

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/memnet"
)

// withLives runs f on a cluster in virtual time that takes snapshots only on request.
func withLives(t *testing.T, count int, set func(*config.Config), f func(t *testing.T, ms []*life)) {
	synctest.Test(t, func(t *testing.T) {
		ms := newLives(t, memnet.New(1), count, func(c *config.Config) {
			c.Persist.SnapshotEvery = 10000 * time.Hour
			set(c)
		})
		defer time.Sleep(5 * time.Minute) // for memberlist's timers
		defer func() { stopAll(ms...) }()
		time.Sleep(5 * time.Second)
		f(t, ms)
	})
}

// takeAndPack takes half of alice's hourly tokens, and returns the buckets as a write.
func (m *life) takeAndPack() (batches []durable.Batch) {
	m.Take("hourly", "alice", 500)
	segment := []int{m.Find("hourly").Segment("alice")}
	err := m.Buckets().Save(m.t.Context(), segment, durable.MaxBatch, func(_ int, b []byte) error {
		batches = append(batches, durable.Batch{Kind: 1, Data: append([]byte(nil), b...)})
		return nil
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return batches
}

func (m *life) wantCommit(batches []durable.Batch, want durable.Receipt) {
	m.t.Helper()
	if got, err := m.committer.Commit(m.t.Context(), batches); err != nil || got != want {
		m.t.Fatalf("commit = %+v, %v; want %+v", got, err, want)
	}
}

func (m *life) wantHalfTaken() {
	m.t.Helper()
	if d, err := m.Take("hourly", "alice", 600); err != nil || d.Allowed {
		m.t.Errorf("%s has lost the write: %+v, %v", m.cfg.Node, d, err)
	}
}

func (m *life) journalFiles() []string {
	files, _ := filepath.Glob(filepath.Join(m.cfg.DataDir, journalDir, "*"))
	return files
}

func TestCommittedWriteSurvivesCrash(t *testing.T) {
	withLives(t, 1, func(*config.Config) {}, func(_ *testing.T, ms []*life) {
		m := ms[0]
		m.wantCommit(m.takeAndPack(), durable.Receipt{Nodes: 1, Synced: true})
		for range 2 { // a replay does not consume the journal
			kill(m)
			m.start()
			m.wantHalfTaken()
		}
	})
}

func TestPeersJournalCommittedWrite(t *testing.T) {
	withLives(t, 3, func(*config.Config) {}, func(t *testing.T, ms []*life) {
		part(ms[0].net, true, ms[2], ms[0], ms[1])
		ms[0].wantCommit(ms[0].takeAndPack(), durable.Receipt{Nodes: 2, Synced: true})
		kill(ms...)
		if err := os.RemoveAll(filepath.Join(ms[0].cfg.DataDir, journalDir)); err != nil {
			t.Fatal(err)
		}
		startAll(ms...)
		ms[0].wantHalfTaken()
	})
}

func TestLargeWriteReachesPeers(t *testing.T) {
	withLives(t, 2, func(*config.Config) {}, func(t *testing.T, ms []*life) {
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
		ms[0].wantCommit(batches, durable.Receipt{Nodes: 2, Synced: true})
	})
}

func TestCommitFailsOnlyIfNeitherDiskNorPeerTakesIt(t *testing.T) {
	withLives(t, 2, func(*config.Config) {}, func(t *testing.T, ms []*life) {
		m := ms[0]
		if err := os.WriteFile(filepath.Join(m.cfg.DataDir, journalDir), nil, 0o600); err != nil {
			t.Fatal(err)
		}
		batches := m.takeAndPack()
		m.wantCommit(batches, durable.Receipt{Nodes: 2})
		part(m.net, true, m, ms[1])
		var refusal *api.Refusal
		if _, err := m.committer.Commit(t.Context(), batches); !errors.As(err, &refusal) || refusal.Status != http.StatusServiceUnavailable {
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
			withLives(t, 1, set, func(_ *testing.T, ms []*life) { ms[0].wantCommit(ms[0].takeAndPack(), durable.Receipt{Nodes: 1}) })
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
			primary := newSharedStore(t)
			stores := &config.Stores{Primary: primary, Shared: c.shared}
			if c.shared {
				stores.Disk, _ = disk.Open("disk", t.TempDir())
			}
			withLives(t, 1, func(cfg *config.Config) { cfg.Stores = stores }, func(t *testing.T, ms []*life) {
				m := ms[0]
				if c.fails {
					primary.err.Store(down)
				}
				m.wantCommit(m.takeAndPack(), durable.Receipt{Nodes: 1, Synced: true})
				_ = m.Snapshot(t.Context())
				if files := m.journalFiles(); len(files) > 0 != c.remains {
					t.Errorf("journal files: %q", files)
				}
				primary.err.Store(nil)
				m.stop()
				if files := m.journalFiles(); len(files) > 0 {
					t.Errorf("after a clean stop: %q", files)
				}
				m.start()
			})
		})
	}
}
