package limiter

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
)

// redefine puts the definitions in force, as a reload or a peer's set does.
func redefine(t testing.TB, n *Limiter, version uint64, defs ...crdt.Definition) {
	t.Helper()
	set, err := crdt.NewSet(0, version, defs)
	if err != nil {
		t.Fatal(err)
	}
	n.limits.Follow(set)
	if n.InForce().Set != set {
		t.Fatalf("version %d is not in force", version)
	}
}

func TestALimitIsRedefined(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	def := n.Find("bench").Definition
	version := uint64(0)
	for _, c := range []struct {
		why    string
		change func()
		take   int64
		left   crdt.Milli
	}{
		{"it begins full", func() {}, 100, 0},
		{"what has come back did so at the old rate", func() {
			n.refill.Shown[crdt.Quorum].Add(int64(time.Second))
			def.Rate = mustRate(t, "1000")
		}, 10, 0},
		{"raised by 900", func() { def.Capacity, def.Rate = 1000*crdt.Token, mustRate(t, "1") }, 100, 800},
		{"another policy starts anew", func() { def.Policy = crdt.Share }, 1, 999},
		{"the old policy has its old buckets", func() { def.Policy = crdt.Quorum }, 600, 200},
	} {
		c.change()
		version++
		redefine(t, n, version, def)
		if d, err := n.Take("bench", "alice", c.take); err != nil || !d.Allowed || d.Level != c.left*crdt.Token {
			t.Errorf("%s: %+v, %v; want %d left", c.why, d, err, c.left)
		}
	}
	def.Capacity = 50 * crdt.Token
	redefine(t, n, 99, def)
	if d, _ := n.Take("bench", "alice", 1); d.Allowed || d.Level != 0 {
		t.Errorf("800 of 1000 were used, and the capacity is 50 now: empty, and not in debt; %+v", d)
	}
}

// A take that read the limits just before a reload, and got the bucket's lock just after, is counted.
func TestATakeThatComesLateIsCounted(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	old := n.Find("bench")
	def := old.Definition
	def.Capacity = 50 * crdt.Token
	redefine(t, n, 2, def)
	n.TryTake(&Decision{Limit: old, Cost: 10}, "alice")
	wantLevel(t, n, "alice", 40)
}

// A node that cannot obey the newest limits says so, until it can.
func TestLimitsThatCannotBeObeyed(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	def := n.Find("bench").Definition
	bad := def
	bad.Name, bad.Zone = "sunken", "Atlantis/Poseidonis"
	if err := n.Replace([]crdt.Definition{def, bad}, 2); err == nil {
		t.Error("a time zone that nobody knows is accepted")
	}
	set, err := crdt.NewSet(0, 3, []crdt.Definition{def, bad})
	if err != nil {
		t.Fatal(err)
	}
	n.limits.Follow(set)
	if u := n.limits.Rejected(); u == nil || !strings.Contains(u.Why.Error(), "Atlantis") || n.Edition().Version() != 0 {
		t.Errorf("the cluster's limits have such a zone, and all is well: %+v", u)
	}
	if redefine(t, n, 4, def); n.limits.Rejected() != nil {
		t.Error("the newest limits hold, and the node says that they do not")
	}
}

// A bucket of a limit that is not known yet comes again, and so does one from a node that obeys an older set. What
// cannot be explained by a newer set is refused.
func TestABucketThatComesTooEarlyComesAgain(t *testing.T) {
	newer, older := quietNode(t, 100, "10", 1000), quietNode(t, 100, "10", 1000)
	newer.Begin()
	older.Begin()
	def := newer.Find("bench").Definition
	fresh := def
	fresh.Name = "fresh"
	redefine(t, newer, 2, def, fresh)
	newer.Take("fresh", "alice", 10)
	older.Take("bench", "alice", 10)
	if err := carry(older, newer, "alice"); !errors.Is(err, gossip.ErrNotYet) {
		t.Errorf("a bucket of a limit that is not known yet: %v", err)
	}
	if err := carry(newer, older, "alice"); !errors.Is(err, gossip.ErrNotYet) {
		t.Errorf("a bucket of a node that obeys older limits: %v", err)
	}
	redefine(t, older, 2, def, fresh)
	deliver(t, older, newer, "alice")
	deliver(t, newer, older, "alice")
	wantLevel(t, newer, "alice", 90)
}

// A node that joins an old cluster counts what refill offers from then on, not the cluster's past.
func TestANewcomerHasOfferedNothingYet(t *testing.T) {
	n := quietNode(t, 100, "10", 1000)
	for p := range n.refill.Shown {
		n.refill.Shown[p].Store(int64(1000 * time.Hour)) // as the first frames tell
	}
	if got := n.Stats().Limits[0].Refilled; got != 0 {
		t.Errorf("%v tokens before the first sync", got)
	}
	n.Begin()
	if got := n.Stats().Limits[0].Refilled; got != 0 {
		t.Errorf("%v tokens at the first sync", got)
	}
	n.refill.Shown[crdt.Quorum].Add(int64(time.Second))
	if got := n.Stats().Limits[0].Refilled; got != 10 {
		t.Errorf("%v tokens after a second of 10/s", got)
	}
}

// A later version has a setting that this one cannot keep to. Its limit is answered with 501, and all others as before. The set is passed on
// as it came.
func TestASettingOfALaterVersion(t *testing.T) {
	later, n := quietNode(t, 100, "1/h", 10), quietNode(t, 100, "1/h", 10)
	bench := later.Find("bench").Definition
	throttle := bench
	throttle.Name, throttle.UnknownWords = "throttle", "10000/s"
	if err := later.Replace([]crdt.Definition{bench, throttle}, 2); err != nil {
		t.Fatal(err)
	}
	from := later.Buckets()
	batch, _ := from.Pack(nil, from.Drain(nil, false), maxBatch)
	learn(t, n.Buckets(), batch)
	n.Begin()
	var refusal *api.Refusal
	if _, err := n.Take("throttle", "alice", 1); !errors.As(err, &refusal) || refusal.Status != 501 {
		t.Errorf("%v", err)
	}
	if d, err := n.Take("bench", "alice", 1); !d.Allowed || n.CannotObey() != nil {
		t.Errorf("%+v, %v, %v", d, err, n.CannotObey())
	}
	if !bytes.Equal(n.limits.Newest().Bytes(), later.limits.Newest().Bytes()) {
		t.Error("another set is passed on")
	}
}
