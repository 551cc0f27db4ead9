package store_test

import (
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
)

func (n *node) define(t testing.TB, name string, w crdt.Window) {
	t.Helper()
	if err := n.Force([]crdt.Definition{{Name: name, Capacity: 100 * crdt.Token, Window: w, MaxBuckets: 1 << 20}}, n.Edition().Version()+1); err != nil {
		t.Fatal(err)
	}
}

// pass advances the node's clocks.
func (n *node) pass(d time.Duration) {
	n.refill.Local.Add(int64(d))
	n.Tick(true)
}

func (n *node) sweepAll() {
	for i := range store.Shards {
		n.store.Sweep(i, false)
	}
}

func quotaNode(t testing.TB, w crdt.Window) *node {
	n := quietNode(t, 100, "1", 1000)
	n.view.Phase = gossip.Synced
	n.refill.State.Store(&refill.Authority{Members: 1, Reachable: 1, Speeds: [crdt.Policies]float64{1, 1, 1}})
	n.pass(time.Second)
	n.define(t, "bench", w)
	n.pass(time.Minute)
	n.Begin()
	return n
}

func TestWhatIsSetAsideIsBounded(t *testing.T) {
	n := quotaNode(t, crdt.Lifetime)
	for _, key := range benchKeys(5) {
		n.Adjust("bench", key, 1)
	}
	n.store.LeaveRoomAside(3)
	n.define(t, "other", crdt.Lifetime)
	n.define(t, "bench", crdt.Lifetime)
	if got := n.Stats().Limits[0].Live; got != 3 {
		t.Errorf("%d buckets came back, want 3", got)
	}
}

// While a quota is removed, the stores may have two buckets of a key: one that was erased, and one
// that was created afterwards.
func TestAnErasedCopyIsNotMergedWhileItIsSetAside(t *testing.T) {
	batch := func(cost crdt.Milli, at, erased time.Duration) []byte {
		d := &crdt.Definition{Name: "bench", Window: crdt.Lifetime, Present: crdt.Present{First: crdt.Generations, Count: crdt.Generations}}
		var b crdt.Bucket
		var p crdt.Packer
		b.Charge(d, crdt.Instant(at), cost*crdt.Token, crdt.SlotID{Writer: crdt.Writer(at), Serial: 1})
		b.NoteErasure(crdt.Instant(erased))
		p.Add(d, "alice", &b, 0, 1<<10)
		return p.Take(nil)
	}
	erased, later := batch(30, time.Minute, 0), batch(1, 3*time.Minute, 2*time.Minute)
	for _, order := range [][2][]byte{{erased, later}, {later, erased}} {
		n := quotaNode(t, crdt.Lifetime)
		n.define(t, "other", crdt.Lifetime)
		for _, b := range order {
			if err := n.Buckets().Load(b, n.Now(), crdt.Readings{}); err != nil {
				t.Fatal(err)
			}
		}
		n.define(t, "bench", crdt.Lifetime)
		wantLevel(t, n, "alice", 99)
	}
}

func TestEndedWindowsLeaveNothingBehind(t *testing.T) {
	n := quotaNode(t, crdt.Minute)
	for i := range 200 {
		if i == 100 { // a member goes missing
			n.view.Members = []gossip.Member{{Node: "edge-1"}, {Node: "edge-2"}}
		}
		n.pass(time.Minute)
		n.Adjust("bench", "alice", 60)
		n.sweepAll()
		wantLevel(t, n, "alice", 40)
	}
	if series, buckets := n.store.SeriesCount(), n.store.BucketsBeside("alice"); series > 7 || buckets > 3 {
		t.Errorf("%d series and %d buckets", series, buckets)
	}
}

func TestCloseMarksExactlyTheChanges(t *testing.T) {
	n := quotaNode(t, crdt.Lifetime)
	n.Adjust("bench", "alice", 1)
	l, buckets := n.Find("bench"), n.Buckets()
	for what, change := range map[string]func(*store.Handle){
		"nothing":  func(*store.Handle) {},
		"a note":   func(b *store.Handle) { b.SetMark(crdt.MarkWarned, 5) },
		"a reset":  func(b *store.Handle) { b.Forgive(0) },
		"a charge": func(b *store.Handle) { b.Charge(&l.Definition, 0, 1, b.OwnSlot()) },
	} {
		buckets.Drain(nil, false)
		buckets.Changed()
		b := n.store.Open(l, "alice", store.Find)
		change(&b)
		b.Close()
		if sent, saved := len(buckets.Drain(nil, false)) > 0, buckets.Changed() == 1<<l.Segment("alice"); sent != saved || sent == (what == "nothing") {
			t.Errorf("%s: sent %v, saved %v", what, sent, saved)
		}
	}
}

// After an edit of the key setting, a peer may still send a bucket with a key in the old form. That
// must not make the limit's other buckets look inactive, which would save each of them twice.
func TestEachBucketIsSavedOnceAfterAKeyEdit(t *testing.T) {
	n, peer := quotaNode(t, crdt.Lifetime), quotaNode(t, crdt.Lifetime)
	peer.pass(time.Second)
	for _, one := range []*node{n, peer} {
		one.Adjust("bench", "Ann", 1)
		d := one.Find("bench").Definition
		d.Key = "header=key,hash"
		if err := one.Force([]crdt.Definition{d}, 9); err != nil {
			t.Fatal(err)
		}
		one.Take("bench", "bob", 1)
	}
	ids, _ := peer.Buckets().Scan(1, nil, 10)
	batch, _ := peer.Buckets().Pack(nil, ids, 1<<16)
	learn(t, n.Buckets(), batch)
	saved := store.Contents{Unused: map[string]bool{}}
	inspect := func(_ int, batch []byte) error {
		_, err := store.Inspect(&n.Buckets().Collection, batch, n.Now(), crdt.Readings{}, &saved)
		return err
	}
	for segment := range limit.Segments {
		_ = n.Buckets().Save(t.Context(), []int{segment}, 1<<16, inspect)
	}
	if saved.Buckets != 2 || n.Stats().Limits[0].Live != 1 {
		t.Errorf("%d buckets are saved and %d are live, want 2 and 1", saved.Buckets, n.Stats().Limits[0].Live)
	}
}

func TestASettlementDuringARevertCounts(t *testing.T) {
	n := quotaNode(t, crdt.Lifetime)
	n.Adjust("bench", "alice", 90)
	n.define(t, "other", crdt.Lifetime)
	n.store.DuringEdit("alice", func() { n.define(t, "bench", crdt.Lifetime) }, func() {
		n.Limiter.AdjustAsideIf(&crdt.Estimate{Limit: "bench", Key: "alice"}, crdt.Generations, 1, -80, nil)
	})
	wantLevel(t, n, "alice", 90)
}

func TestAStrictCopyBringsNoLockoutOfAnotherDefinition(t *testing.T) {
	n := quotaNode(t, crdt.Lifetime)
	define := func(w crdt.Window) {
		d := crdt.Definition{Name: "bench", Capacity: crdt.Token, Window: w, Lockout: time.Hour, MaxBuckets: 10}
		if err := n.Force([]crdt.Definition{d}, n.Edition().Version()+1); err != nil {
			t.Fatal(err)
		}
	}
	define(crdt.Lifetime)
	locks := n.Find("bench").Locks
	b := n.store.Open(locks, "alice", store.Create)
	b.Lock(&locks.Definition, locks.Reading(), time.Hour)
	b.Close()
	copied := n.Batch(locks, "alice")[0]
	define(crdt.Day)
	if err := n.store.MergeCommitted(store.Committed{Batch: copied, Made: n.Now()}); err != nil {
		t.Fatal(err)
	}
	if got, _ := n.Look("bench", "alice"); got.LockedFor != 0 {
		t.Errorf("locked for %v", got.LockedFor)
	}
}
