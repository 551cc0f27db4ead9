package strict

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/strict/election"
)

func TestALargeBatchIsSplitForTheJournal(t *testing.T) {
	const count = 3000
	var packer crdt.Packer
	d, key := crdt.Definition{Name: "l", Capacity: 5 * crdt.Token}, func(i int) string { return fmt.Sprint(i, strings.Repeat("k", 200)) }
	for i := range count {
		b := crdt.NewBucket(crdt.Instant(i))
		b.Charge(&d, crdt.Instant(i), crdt.Token, crdt.SlotID{Writer: 9, Serial: 1})
		packer.Add(&d, key(i), &b, 0, 1<<30)
	}
	i := 0
	for _, part := range split(packer.Take(nil), splitBuckets) {
		var u crdt.Unpacker
		if err := u.Open(part); err != nil || len(part) > durable.MaxBatch {
			t.Fatalf("a part of %d bytes: %v", len(part), err)
		}
		for e, _ := u.Next(); e != nil; e, _ = u.Next() {
			if string(e.Key) != key(i) || e.Bucket.Used() != crdt.Token || e.Bucket.Mark != crdt.Instant(i) {
				t.Fatalf("bucket %d is %+v", i, e)
			}
			i++
		}
	}
	if i != count {
		t.Errorf("%d of %d buckets", i, count)
	}
}

func TestATermIsNotReliedOnUntilARetrySavesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newScripted(t)
		synctest.Wait()
		s.ownStatus()
		obstacle, next := s.term.path+".new", s.nextTerm()
		if err := os.MkdirAll(filepath.Join(obstacle, "x"), 0o700); err != nil {
			t.Fatal(err)
		}
		for _, saved := range []bool{false, true} {
			err := s.storeInTerm(t.Context(), next, state{})
			if told, _ := decodeStatus(s.ownStatus().encode()); (err == nil) != saved || (told.Term == next) != saved {
				t.Errorf("saved: %v, but the confirmation is %v and the announced term %+v", saved, err, told.Term)
			}
			if err := os.RemoveAll(obstacle); err != nil {
				t.Fatal(err)
			}
			time.Sleep(saveRetryAfter)
			s.update(func(*election.Node) {})
			synctest.Wait()
		}
	})
}

func TestOnlyTheDiskOfAnEarlierReleaseCountsAsEstablished(t *testing.T) {
	s := newScripted(t)
	open := func(path string, ranBefore bool) bool {
		return (&termFile{path: path, log: s.Log, onSaved: func() {}}).open(ranBefore).Established
	}
	if !open(filepath.Join(t.TempDir(), "term"), true) {
		t.Error("a member list without a term file is not taken for that of an earlier release")
	}
	if path := filepath.Join(t.TempDir(), "term"); open(path, false) || open(path, true) {
		t.Error("a new node is established by its start, or by a restart")
	}
}

func TestANodeThatHasNotLoadedItsDataIsNotCopied(t *testing.T) {
	s := newScripted(t)
	for _, loaded := range []bool{false, true} {
		if _, err := s.answerCopy(new(copyPage).encode()); (err == nil) != loaded {
			t.Errorf("loaded: %v, error: %v", loaded, err)
		}
		if _, err := s.answerSummary(nil); (err == nil) != loaded {
			t.Errorf("loaded: %v, error of the summary: %v", loaded, err)
		}
		s.Limiter.Begin()
	}
}
