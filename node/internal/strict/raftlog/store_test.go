package raftlog

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

func openStore(t *testing.T, dir string) *Store {
	s := NewStore(dir, slog.New(slog.DiscardHandler))
	s.Load(func(Snapshot) bool { return true })
	t.Cleanup(s.Close)
	return s
}

// filledStore returns a store with two synced entries, and a third that is written but not synced.
func filledStore(t *testing.T) *Store {
	s := openStore(t, filepath.Join(t.TempDir(), "log"))
	self := Member{ID: 5, Node: "a"}
	must(t, s.Create(t.Context(), Origin{Log: 1, Self: self, Voters: []Member{self}}))
	for i, data := range []string{"alice", "bob", "carol"} {
		e := &pb.Entry{Index: new(uint64(i + 2)), Term: new(uint64(2)), Data: []byte(data)}
		must(t, s.save([]update{{hardState: hardState{2, 5, e.GetIndex()}, entries: []*pb.Entry{e}}}, i < 2))
	}
	return s
}

func TestOnlyDamageWithinSyncedSizeLosesLog(t *testing.T) {
	s := filledStore(t)
	whole, _ := os.ReadFile(s.file.path())
	synced := int(s.file.synced.Load().size)
	for at := range whole {
		flipped := bytes.Clone(whole)
		flipped[at] ^= 1
		var prefix []Entry
		for _, e := range s.Entries() {
			if bytes.Contains(whole[:at], e.Data) {
				prefix = append(prefix, e)
			}
		}
		for _, content := range [][]byte{flipped, whole[:at]} {
			must(t, os.WriteFile(s.file.path(), content, 0o600))
			next := openStore(t, s.file.dir)
			if next.Info().Lost != (at < synced) || !reflect.DeepEqual(next.Entries(), prefix) {
				t.Fatalf("offset %d of %d synced: %+v with %v", at, synced, next.Info(), next.Entries())
			}
		}
	}
	must(t, os.RemoveAll(s.file.dir))
	if !openStore(t, s.file.dir).Info().Lost {
		t.Error("a deleted log is not lost")
	}
}

func TestSealSurvivesRestart(t *testing.T) {
	s := filledStore(t)
	must(t, s.Seal(t.Context(), []byte("ballot")))
	s = openStore(t, s.file.dir)
	if err := New(Config{Store: s}).Run(t.Context()); !errors.Is(err, ErrSealed) {
		t.Errorf("Run returned %v", err)
	}
	if info := s.Info(); string(info.Note) != "ballot" || info.LastIndex != 4 || len(info.LastMembers) != 1 {
		t.Errorf("%+v", info)
	}
}

func TestTruncationRemovesDataAndSavesWhatReplacesIt(t *testing.T) {
	s, saved := filledStore(t), Snapshot{Writer: 9, Values: 4}
	s.SetExtra(func() []byte { return []byte("horizon") })
	s.setApplied(position{index: 2, term: 2})
	s.Checkpoint()(saved)
	content, _ := os.ReadFile(s.file.path())
	if bytes.Contains(content, []byte("alice")) || dirSize(s.file.dir) != int64(len(content)) {
		t.Error("the truncated entry is still on disk")
	}
	next := NewStore(s.file.dir, s.log)
	extra, err := next.Load(func(needed Snapshot) bool { return needed == saved })
	if string(extra) != "horizon" || err != nil || next.Info().Lost {
		t.Errorf("%q, %v, %+v", extra, err, next.Info())
	}
}

func TestSnapshotDoesNotTruncateLaterLog(t *testing.T) {
	s := filledStore(t)
	s.setApplied(position{index: 4, term: 2})
	truncate := s.Checkpoint()
	must(t, s.Create(t.Context(), Origin{Log: 2, Self: s.Info().Self}))
	truncate(Snapshot{Writer: 9})
	if c, _ := s.view(); c.base.index != 0 || c.needs.Writer != 9 {
		t.Errorf("%+v", c.header)
	}
}

func TestLoadSyncsWhatACrashedProcessHasOnlyWritten(t *testing.T) {
	s := filledStore(t)
	for _, want := range []int{1, 0} {
		next, syncs := NewStore(s.file.dir, s.log), 0
		next.SetSync(func(*os.File) error {
			syncs++
			return nil
		})
		next.Load(func(Snapshot) bool { return true })
		if syncs != want {
			t.Errorf("%d syncs, want %d", syncs, want)
		}
		must(t, s.sync(t.Context()))
	}
}
