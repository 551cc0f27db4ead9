package rating

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
)

// ratingNode is a node whose bucket never runs dry.
func ratingNode(t testing.TB) *node {
	t.Helper()
	rate, _ := crdt.ParseRate("1")
	n := &node{clock: refill.New(refill.Config{Lease: 3 * time.Second, MaxExtrapolation: 600 * time.Millisecond})}
	view, writer := func() *gossip.View { return &gossip.View{Self: "edge-1"} }, crdt.NewWriter("edge-1", rand.Uint32())
	var err error
	n.Limiter, err = limiter.New(limiter.Config{
		Node: "edge-1", Writer: writer, Refill: n.clock, View: view, Lease: 3 * time.Second, Quiet: 2 * time.Second, Logger: slog.New(slog.DiscardHandler),
		Limits: []crdt.Definition{{Name: "bench", Capacity: 1_000_000_000 * crdt.Token, Rate: rate, MaxBuckets: 10}},
	})
	if err != nil {
		t.Fatal(err)
	}
	n.Begin()
	n.Ratings = New(Config{Limit: "bench", Takes: n.Limiter, Refill: n.clock, Writer: writer, Wall: func() time.Time { return time.Now().Add(n.ahead) }, Quiet: 2 * time.Second})
	n.config = replica.Config{
		Kinds: []replica.Kind{
			{Collection: n.Limiter.Buckets(), Segments: limiter.Segments, Names: "b%02d", Prefix: "b"},
			{Collection: n.Pages(), Segments: Segments, Names: "v%02d", Prefix: "v"}},
		Together: alone{new(sync.Mutex)}, Refill: n.clock, View: view,
	}
	return n
}

// node is a limiter with ratings: all that votes need.
type node struct {
	*limiter.Limiter
	*Ratings
	clock  *refill.Clock
	ahead  time.Duration // of its wall clock
	config replica.Config
}

// alone is for collections that no other goes with.
type alone struct{ sync.Locker }

func (alone) Hold(bool) {}

func newReplica(n *node) *replica.Replica { return replica.New(n.config) }

func newSegments(n *node) *replica.Segments { return replica.NewSegments(n.config) }

// vote rates, and must be allowed to.
func (n *node) vote(t testing.TB, subject, rater string, value int) Rated {
	t.Helper()
	out, err := n.Rate(Ballot{Subject: subject, Vote: value, Rater: rater, Payer: "payer"})
	if err != nil || !out.Take.Allowed {
		t.Fatalf("%q on %q: %+v, %v", rater, subject, out, err)
	}
	return out
}

// wantCounts tells when a node has counted something else.
func wantCounts(t testing.TB, n *node, subject string, up, down int64) {
	t.Helper()
	if r := n.LookRating(subject); r.Up != up || r.Down != down {
		t.Errorf("%s: %s has %d up, %d down; want %d, %d", "a node", subject, r.Up, r.Down, up, down)
	}
}

func TestANamedVoteCountsOnceChangesAndIsWithdrawn(t *testing.T) {
	n := ratingNode(t)
	for i, step := range []struct {
		rater    string
		vote     int
		changed  bool
		up, down int64
	}{
		{"alice", 1, true, 1, 0}, {"alice", 1, false, 1, 0}, {"bob", 1, true, 2, 0}, {"alice", -1, true, 1, 1},
		{"alice", -1, false, 1, 1}, {"alice", 0, true, 1, 0}, {"alice", 0, false, 1, 0}, {"carol", 0, true, 1, 0},
	} {
		out := n.vote(t, "latte", step.rater, step.vote)
		if out.Changed != step.changed || out.Rating.Up != step.up || out.Rating.Down != step.down {
			t.Errorf("step %d: %+v", i, out)
		}
	}
	wantCounts(t, n, "latte", 1, 0)
	wantCounts(t, n, "mocha", 0, 0)
	if got := n.Ratings.rated(); got != 1 {
		t.Errorf("%d subjects: to look at one makes none", got)
	}
}

func TestAnonymousVotesCountOnceOnlyWithAKey(t *testing.T) {
	n := ratingNode(t)
	for range 2 {
		n.Rate(Ballot{Subject: "latte", Vote: 1, Once: "7f3a", Payer: "ip"})
		n.Rate(Ballot{Subject: "latte", Vote: -1, Payer: "ip"})
	}
	wantCounts(t, n, "latte", 1, 2)
	n.vote(t, "latte", "7f3a", 1) // a rater of that name is somebody else
	wantCounts(t, n, "latte", 2, 2)
}

func TestARepeatedVoteAllocatesNothing(t *testing.T) {
	if info, _ := debug.ReadBuildInfo(); slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		t.Skip("the race detector adds allocations")
	}
	n := ratingNode(t)
	c := Call{Ballot: Ballot{Subject: "latte", Vote: 1, Rater: "alice"}}
	allocations := testing.AllocsPerRun(100, func() {
		if out, err := n.Cast(&c); err != nil || out.Rating.Up != 1 {
			t.Fatal(out, err)
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}

// The ranking by the tree is the one that sorting everything gives, for every prefix.
func TestTopIsWhatSortingWouldGive(t *testing.T) {
	n := ratingNode(t)
	r := rand.New(rand.NewPCG(1, 1))
	names := []string{"a", "a/", "b", "b\xc3\xbc"}
	for i := range 600 {
		names = append(names, fmt.Sprintf("%c/%d", 'a'+i%3, r.IntN(1<<20)))
	}
	for range 4000 {
		n.vote(t, names[r.IntN(len(names))], fmt.Sprint("rater-", r.IntN(12)), r.IntN(3)-1)
	}
	for _, prefix := range []string{"", "a", "a/", "a/1", "b", "b\xc3", "c/9", "d", names[7]} {
		var all []Rating
		for _, name := range names {
			if v := n.LookRating(name); strings.HasPrefix(name, prefix) && v.Up+v.Down > 0 {
				all = append(all, v)
			}
		}
		slices.SortFunc(all, func(a, b Rating) int {
			return cmp.Or(cmp.Compare(b.Wilson, a.Wilson), cmp.Compare(b.Up-b.Down, a.Up-a.Down), cmp.Compare(a.Subject, b.Subject))
		})
		for _, k := range []int{1, 10, 100, 1000} {
			want := all[:min(k, len(all))]
			got := n.TopRatings(k, prefix)
			if !slices.Equal(got, want) {
				t.Fatalf("top %d of %q: %d of them, want %d\n got %v\nwant %v", k, prefix, len(got), len(want), got[:min(5, len(got))], want[:min(5, len(want))])
			}
		}
	}
}

func TestRatingsHaveBounds(t *testing.T) {
	n := ratingNode(t)
	n.Ratings.bounds = bounds{subjects: 2, votes: 5, raters: 3}
	for i, c := range []struct {
		subject, rater string
		ok             bool
	}{
		{"a", "1", true}, {"a", "2", true}, {"a", "3", true}, {"a", "4", false}, {"a", "", true},
		{"b", "1", true}, {"c", "1", false}, {"c", "", false}, {"b", "2", true}, {"b", "3", false}, {"a", "3", true},
	} {
		b := n.LookAt(n.Find("bench"), "payer")
		_, err := n.Rate(Ballot{Subject: c.subject, Vote: 1 - 2*(i%2), Rater: c.rater, Payer: "payer"})
		var refusal *api.Refusal
		if (err == nil) != c.ok || err != nil && (!errors.As(err, &refusal) || refusal.Status != 507) {
			t.Errorf("%d: %v", i, err)
		}
		if after := n.LookAt(n.Find("bench"), "payer"); (after.Level == b.Level) == c.ok {
			t.Errorf("%d: ok is %v, and the level went from %v to %v", i, c.ok, b.Level, after.Level)
		}
	}
	if n.Ratings.rated() != 2 || n.Ratings.votes != 5 {
		t.Errorf("%d subjects, %d votes", n.Ratings.rated(), n.Ratings.votes)
	}
}

// What peers admitted while a cut hid it from this node is kept up to a quarter beyond the
// bounds, and no further.
func TestRatingsOfPeersHaveBounds(t *testing.T) {
	a, b := ratingNode(t), ratingNode(t)
	b.Ratings.bounds = bounds{subjects: 4, votes: 8, raters: 4}
	b.Ratings.Dropped = dropped.New(slog.New(slog.DiscardHandler))
	for i := range 6 {
		for subject := range 7 {
			a.vote(t, fmt.Sprint("subject-", subject), fmt.Sprint("rater-", i), 1)
		}
	}
	replicatest.Exchange(t, newReplica(a), newReplica(b), 1200)
	most := int64(0)
	for _, r := range b.TopRatings(10, "") {
		most = max(most, r.Up)
	}
	if s, v := b.Ratings.rated(), b.Ratings.votes; s != 5 || v != 10 || most > 5 || b.Ratings.counts.noMemory.Load() != 32 {
		t.Errorf("%d subjects, %d votes, %d of one, %d not kept", s, v, most, b.Ratings.counts.noMemory.Load())
	}
	if n := testutil.ToFloat64(b.Ratings.Dropped.WithLabelValues("vote", "no_memory")); n != 32 {
		t.Errorf("%v dropped votes recorded, want 32", n)
	}
}

// Votes by thousands go from node to node in frames, page by page, and end in the same state;
// what one of them makes of its pages is its own affair.
func TestManyVotesTravelInPages(t *testing.T) {
	a, b := ratingNode(t), ratingNode(t)
	from, to := newReplica(a), newReplica(b)
	from.Drain(nil)
	r := rand.New(rand.NewPCG(2, 2))
	said := map[string]int{}
	most := 0
	for i := range 3000 {
		rater, vote := fmt.Sprint("rater-", r.IntN(2000)), r.IntN(3)-1
		said[rater] = vote
		a.vote(t, "latte", rater, vote)
		b.vote(t, fmt.Sprint("own-", i%7), rater, 1)
		if i%10 == 9 {
			most = max(most, replicatest.Exchange(t, from, to, 1200))
		}
	}
	replicatest.Exchange(t, from, to, 1200)
	var up, down int64
	for _, v := range said {
		up, down = up+int64(max(0, v)), down+int64(max(0, -v))
	}
	wantCounts(t, a, "latte", up, down)
	wantCounts(t, b, "latte", up, down)
	if pages := 1 + len(a.Ratings.subjects["latte"].more); pages < 30 || pages > 70 {
		t.Errorf("%d pages for %d votes", pages, len(said))
	}
	if most > 30 { // ten votes change ten pages of three quarters of a kilobyte at most
		t.Errorf("%d frames for ten votes", most)
	}
	x := a.LookAt(a.Find("bench"), "payer")
	y := b.LookAt(b.Find("bench"), "payer")
	if len(y.Slots) != 2 || y.Level != x.Level-3000*crdt.Token { // b has paid for its own as well
		t.Errorf("of the tokens paid for votes %+v are known here, %+v there", x, y)
	}
	replicatest.Exchange(t, to, from, 1200)
	replicatest.Exchange(t, from, to, 1200)
	if n := replicatest.Mend(t, from, to); n > 0 {
		t.Errorf("%d items differ after everything was exchanged", n)
	}
	if early, noMemory := b.Ratings.counts.early.Load(), b.Ratings.counts.noMemory.Load(); early+noMemory > 0 {
		t.Errorf("%d votes refused by the clock, %d for memory", early, noMemory)
	}
	a.vote(t, "latte", "late", 1)
	if n := replicatest.Mend(t, from, to); n != 1 {
		t.Errorf("the audit brought %d items, want the page of a late vote", n)
	}
	wantCounts(t, b, "latte", up+1, down)
}

// A first sync: whatever is scanned arrives.
func TestAScanHasEveryRating(t *testing.T) {
	a, b := ratingNode(t), ratingNode(t)
	for i := range 500 {
		a.vote(t, fmt.Sprint("subject-", i%100), fmt.Sprint("rater-", i), 1)
		a.Rate(Ballot{Subject: fmt.Sprint("subject-", i%100), Vote: -1, Payer: "payer"})
	}
	to := newReplica(b)
	replicatest.Sync(t, newReplica(a), to)
	for i := range 100 {
		wantCounts(t, b, fmt.Sprint("subject-", i), 5, 5)
	}
	if n := len(to.Drain(nil)); n > 1 { // the limits: gossip knows from Unpack what it may have to relay
		t.Errorf("%d items are changes of this node's own", n)
	}
}

// What the clocks of peers say beyond a day is refused, counted, and brought by a later audit.
func TestAVoteOfTheDayAfterTomorrowIsRefused(t *testing.T) {
	a, b := ratingNode(t), ratingNode(t)
	a.ahead = 48 * time.Hour
	a.vote(t, "latte", "alice", 1)
	a.vote(t, "latte", "", 1)
	from, to := newReplica(a), newReplica(b)
	replicatest.Exchange(t, from, to, 1200)
	wantCounts(t, b, "latte", 1, 0)
	if b.Ratings.counts.early.Load() != 1 {
		t.Errorf("%d refused", b.Ratings.counts.early.Load())
	}
	b.ahead = 25 * time.Hour
	ids, _ := from.Scan(1<<32, nil, 10)
	payload, _ := from.Pack(nil, ids, 1200, 0)
	to.Unpack(payload, nil)
	wantCounts(t, b, "latte", 2, 0)
}

// Every vote has a segment's number; what is packed is joined, to be told to peers.
func TestRatingsAreStoredAndRestored(t *testing.T) {
	a, b := ratingNode(t), ratingNode(t)
	g := newSegments(a)
	before := g.Changes(nil)
	for i := range 3000 {
		a.vote(t, fmt.Sprint("subject-", i%40), fmt.Sprint("rater-", i), 1-i%3)
	}
	after := g.Changes(nil)
	for i := range 40 {
		if segment := limiter.Segments + int(ratingSegmentOf(fmt.Sprint("subject-", i))); after[segment] <= before[segment] {
			t.Errorf("subject %d: segment %d has no number", i, segment)
		}
	}
	h := newSegments(b)
	kept := replicatest.Store(t, g)
	kept.Restore(t, h, g.Clock(), time.Now())
	kept.Restore(t, h, g.Clock(), time.Now())
	for i := range 40 {
		r := a.LookRating(fmt.Sprint("subject-", i))
		wantCounts(t, b, r.Subject, r.Up, r.Down)
	}
	if v := b.Ratings.votes; v != 3000 {
		t.Errorf("%d votes", v)
	}
	c := ratingNode(t)
	replicatest.Exchange(t, newReplica(b), newReplica(c), 1200)
	r := a.LookRating("subject-7")
	wantCounts(t, c, "subject-7", r.Up, r.Down)
	if got := ratingSegmentOf("latte"); got != 6 { // part of what is stored
		t.Errorf("latte is in segment %d", got)
	}
}
