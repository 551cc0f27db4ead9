package limiter

import (
	"log/slog"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// gapNode is a node that lacks data, and has locked the user ann of the organization acme out twice.
type gapNode struct {
	*quotas
	t       *testing.T
	written time.Time // the time that changes of accounts get
}

const gapKey = "acme|ann"

func newGapNode(t *testing.T) *gapNode {
	t.Helper()
	n := &gapNode{quotas: newQuotas(t, crdt.Quorum), t: t}
	n.registry.Customers = plan.New(plan.Config{Now: func() time.Time { return n.written }, Local: n.refill.Local.Load, Logger: slog.New(slog.DiscardHandler)})
	usual := crdt.Definition{Name: "api", Key: "org:header=X-Org+user:header=X-User", Capacity: crdt.Token, Window: crdt.Day, MaxBuckets: 100,
		Lockout: time.Hour, LockoutMore: []time.Duration{2 * time.Hour, 3 * time.Hour}}
	larger := usual
	larger.Capacity = 10 * crdt.Token
	set, err := crdt.NewSet(0, 3, []crdt.Definition{usual, larger.ForPlan("larger"), usual.ForPlan("equal")})
	n.must(err)
	n.must(n.apply(set))
	n.Tick(true)
	n.exhaust()
	n.endLockout(n.Find("api"), gapKey, false)
	n.endWait(n.Find("api"), gapKey)
	n.start.Set(startup.Data{Missing: "the store"})
	n.exhaust()
	return n
}

func (n *gapNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *gapNode) exhaust() {
	n.t.Helper()
	for range 11 {
		d, err := n.Take("api", gapKey, 1)
		n.must(err)
		if d.LockedFor > 0 {
			return
		}
	}
	n.t.Fatal("no lockout begins")
}

// assign and the next two methods make a change, at a time relative to the start of the lockout.
func (n *gapNode) assign(at time.Duration, key, value, name string) {
	n.written = n.wall.Add(at)
	n.give(n.t, key, value, name, "")
}

func (n *gapNode) override(at time.Duration, capacity crdt.Milli) {
	n.written = n.wall.Add(at)
	u := ledger.Update{Key: "user", Value: "ann", Overrides: []ledger.Override{{Limit: "api", Capacity: capacity * crdt.Token}}}
	n.must(n.registry.Customers.Write([]ledger.Update{u}, func(*ledger.Account) {}))
}

func (n *gapNode) topUp(at time.Duration) {
	n.written = n.wall.Add(at)
	name := ledger.GrantName{Limit: "api", Key: gapKey, ID: "order"}
	n.must(n.registry.Customers.WriteGrant(&ledger.Grant{GrantName: name, Amount: crdt.Token, Window: n.Find("api").First}))
}

func TestOnlyOlderDataVoidsAProvisionalLockout(t *testing.T) {
	const before, after = -time.Minute, time.Minute
	type outcome struct {
		left time.Duration
		step int
	}
	void, stays := outcome{0, 1}, outcome{2 * time.Hour, 2}
	for name, c := range map[string]struct {
		story func(*gapNode)
		want  outcome
	}{
		"nothing":          {func(*gapNode) {}, stays},
		"earlier plan":     {func(n *gapNode) { n.assign(before, "org", "acme", "larger") }, void},
		"later plan":       {func(n *gapNode) { n.assign(after, "org", "acme", "larger") }, stays},
		"earlier override": {func(n *gapNode) { n.override(before, 10) }, void},
		"later override":   {func(n *gapNode) { n.override(after, 10) }, stays},
		"earlier top-up":   {func(n *gapNode) { n.topUp(before) }, void},
		"later top-up":     {func(n *gapNode) { n.topUp(after) }, stays},
		"later upgrade": {func(n *gapNode) {
			n.assign(before, "org", "acme", "equal")
			n.assign(after, "org", "acme", "larger")
		}, stays},
		"later downgrade": {func(n *gapNode) {
			n.assign(before, "org", "acme", "larger")
			n.assign(after, "org", "acme", "equal")
		}, void},
		"earlier plan, and a later one that takes precedence": {func(n *gapNode) {
			n.assign(before, "org", "acme", "larger")
			n.assign(after, "user", "ann", "equal")
		}, void},
		"earlier plan, and an earlier override that cancels it": {func(n *gapNode) {
			n.override(before, 1)
			n.assign(before, "org", "acme", "larger")
		}, stays},
		"earlier top-up that is retried later": {func(n *gapNode) {
			n.topUp(before)
			n.lockout(n.Find("api"), gapKey)
			n.topUp(after)
		}, void},
		"earlier plan that is exhausted too": {func(n *gapNode) {
			n.assign(before, "org", "acme", "larger")
			n.exhaust()
		}, stays},
	} {
		t.Run(name, func(t *testing.T) {
			n := newGapNode(t)
			c.story(n)
			for range 2 {
				if left, step := n.lockout(n.Find("api"), gapKey); (outcome{left, step}) != c.want {
					t.Errorf("%v is left at step %d, want %+v", left, step, c.want)
				}
			}
		})
	}
}
