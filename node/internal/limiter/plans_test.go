package limiter

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/store"
)

// withPlans returns a node with a limit for each user of an organization, a quota for the
// organization, and plans for both.
func withPlans(t testing.TB) *quotas {
	t.Helper()
	n := newQuotas(t, crdt.Quorum)
	n.registry.Customers = plan.New(plan.Config{Now: func() time.Time { return time.Unix(1e9, 0) }, Local: n.refill.Local.Load, Logger: slog.New(slog.DiscardHandler)})
	requests := crdt.Definition{Name: "requests", Key: "org:header=X-Org+user:header=X-User", Capacity: 60 * crdt.Token, Rate: mustRate(t, "60/m"), MaxBuckets: 100}
	tokens := crdt.Definition{Name: "tokens", Key: "org:header=X-Org", Capacity: 1000 * crdt.Token, Window: crdt.Day, MaxBuckets: 100}
	scale, vip, small := requests, requests, tokens
	scale.Capacity = 600 * crdt.Token
	scale.Rate = mustRate(t, "600/m")
	vip.Capacity = 6000 * crdt.Token
	small.Capacity = 10 * crdt.Token
	if err := n.Force([]crdt.Definition{requests, tokens, scale.ForPlan("scale"), vip.ForPlan("vip"), small.ForPlan("small")}, 3); err != nil {
		t.Fatal(err)
	}
	return n
}

func (n *quotas) give(t testing.TB, key, value, plan, blocked string) {
	t.Helper()
	_, _, err := n.Replan([]Customer{{key, value}}, 1<<16, func() error {
		_, err := n.registry.Customers.Set(key, value, func(string, string) (string, string) { return plan, blocked })
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func wantTake(t testing.TB, n *quotas, limit, key string, cost, capacity, left int64) {
	t.Helper()
	d, err := n.Take(limit, key, cost)
	if err != nil || !d.Allowed || d.Limit.Capacity != crdt.Milli(capacity)*crdt.Token || d.Level != crdt.Milli(left)*crdt.Token {
		t.Errorf("%s/%s: %d of %d left, allowed %v, %v; want %d of %d", limit, key, d.Level/crdt.Token, d.Limit.Capacity/crdt.Token, d.Allowed, err, left, capacity)
	}
}

// If a key for [org, user] has no separator, it is checked for a block as if it named the
// organization. Its bucket does not get the organization's plan, because an Envoy descriptor could
// use the same bucket for a user whose ID equals the organization's.
func TestAKeyWithoutSeparatorsIsBlockedAsItsFirstPart(t *testing.T) {
	n := withPlans(t)
	n.give(t, "org", "42", "scale", "")
	n.give(t, "user", "42", "", "abuse")
	wantTake(t, n, "requests", "42", 50, 60, 10)
	n.give(t, "org", "42", "scale", "abuse")
	if d, err := n.Take("requests", "42", 1); !d.Blocked || err == nil {
		t.Errorf("got %+v, %v", d, err)
	}
	if err := n.Find("requests").Blocked("42"); err != nil {
		t.Errorf("the bucket is blocked: %v", err)
	}
}

// Check returns the same errors as Take. Neither returns one for an empty prepaid balance, which is
// an ordinary denial, or for an exempt address, which has no capacity to exceed.
func TestCheckAgreesWithTake(t *testing.T) {
	prepaid := crdt.Definition{Name: "prepaid", Window: crdt.Lifetime, MaxBuckets: 100}
	office := crdt.Definition{Name: "office", Key: "ip", Capacity: crdt.Token, Window: crdt.Day, MaxBuckets: 100}
	office.Exempt = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}
	n, err := New(Config{Limits: []crdt.Definition{prepaid, office}, Refill: refill.New(refill.Config{}), Logger: slog.New(slog.DiscardHandler),
		View: func() *gossip.View { return new(gossip.View) }})
	if err != nil {
		t.Fatal(err)
	}
	for call, want := range map[[2]string]string{{"prepaid", "ann"}: "false false", {"office", "10.0.0.1"}: "true false", {"office", "192.0.2.1"}: "false true"} {
		d, err := n.Take(call[0], call[1], 5)
		if got := fmt.Sprint(d.Allowed, err != nil); got != want {
			t.Errorf("%v: allowed and failed are %s, want %s: %v", call, got, want, err)
		}
	}
}

// A new plan applies from the next take on, and keeps the usage. For the key [org, user], the
// user's plan takes precedence if it configures the limit.
func TestAPlanHoldsFromTheNextTakeOn(t *testing.T) {
	n := withPlans(t)
	wantTake(t, n, "requests", "acme|ann", 50, 60, 10)
	n.give(t, "org", "acme", "scale", "")
	wantTake(t, n, "requests", "acme|ann", 50, 600, 500)
	n.give(t, "user", "ann", "vip", "")
	wantTake(t, n, "requests", "acme|ann", 400, 6000, 5500)
	n.give(t, "user", "ann", "small", "") // this plan only configures the limit "tokens"
	wantTake(t, n, "requests", "acme|ann", 50, 600, 50)
	wantTake(t, n, "requests", "acme|bob", 1, 600, 599)
	wantTake(t, n, "requests", "other|bob", 1, 60, 59)
	wantTake(t, n, "tokens", "acme", 1, 1000, 999)
	long := strings.Repeat("x", 250)
	key := string(api.AppendKey(nil, "acme", long))
	wantTake(t, n, "requests", key, 1, 600, 599)
}

// A customer that has used more than its new, smaller plan allows has an empty token bucket, but no
// debt. A quota keeps its full usage.
func TestASmallerPlanMakesNoDebt(t *testing.T) {
	n := withPlans(t)
	n.give(t, "org", "acme", "scale", "")
	wantTake(t, n, "requests", "acme|ann", 590, 600, 10)
	wantTake(t, n, "tokens", "acme", 500, 1000, 500)
	n.give(t, "org", "acme", "small", "")
	if b, err := n.Look("requests", "acme|ann"); err != nil || b.Level != 0 || b.Debt != 0 {
		t.Errorf("%+v, %v", b, err)
	}
	if b, err := n.Look("tokens", "acme"); err != nil || b.Used != 500*crdt.Token || b.Limit.Capacity != 10*crdt.Token {
		t.Errorf("%+v, %v", b, err)
	}
}

// prepared returns an ask for one token, also if its customer is blocked.
func prepared(t *testing.T, n *Limiter, name, text string) Ask {
	t.Helper()
	a := Ask{Decision: Decision{Limit: n.Find(name), Cost: 1}}
	k, err := key.FromPath(a.Limit.KeySpec, text)
	if err != nil {
		t.Fatal(err)
	}
	a.Key = k.Bucket
	a.Prepare(n, &k)
	return a
}

// A block applies to a limit in shadow mode, and to a new key when the limit has no room for its
// bucket.
func TestBlockAppliesInShadowModeAndAtMaxBuckets(t *testing.T) {
	for name, d := range map[string]crdt.Definition{"shadow": {Shadow: true, MaxBuckets: 100}, "full": {MaxBuckets: 1}} {
		n := withPlans(t)
		d.Name, d.Key, d.Capacity, d.Window = name, "org:header=X-Org", 10*crdt.Token, crdt.Day
		if err := n.Force([]crdt.Definition{d}, 4); err != nil {
			t.Fatal(err)
		}
		wantTake(t, n, name, "first", 5, 10, 5)
		n.give(t, "org", "acme", "", "unpaid")
		var no *api.Refusal
		if d, err := n.Take(name, "acme", 1); !errors.As(err, &no) || no.Reason != api.ReasonBlocked {
			t.Errorf("%s: Take: %+v, %v", name, d, err)
		}
		asks := []Ask{prepared(t, n.Limiter, name, "first"), prepared(t, n.Limiter, name, "acme")}
		if n.Draw(asks) || !asks[1].Blocked {
			t.Errorf("%s: Draw: %+v", name, asks[1].Decision)
		}
	}
}

// A blocked customer is denied by every limit whose key includes that customer. Charges are still
// counted.
func TestABlockedCustomerTakesNothing(t *testing.T) {
	n := withPlans(t)
	wantTake(t, n, "requests", "acme|ann", 1, 60, 59)
	n.give(t, "org", "acme", "", "unpaid")
	for _, ask := range []func() error{
		func() error { _, err := n.Take("requests", "acme|ann", 1); return err },
		func() error { _, err := n.Take("tokens", "acme", 1); return err },
	} {
		var no *api.Refusal
		if err := ask(); !errors.As(err, &no) || no.Status != 403 || !strings.HasSuffix(no.Detail, "org=acme is blocked") {
			t.Errorf("%v", err)
		}
	}
	asks := []Ask{prepared(t, n.Limiter, "tokens", "acme"), prepared(t, n.Limiter, "requests", "other|eve")}
	if n.Draw(asks) || !asks[0].Blocked || asks[0].RetryAfter != api.Never {
		t.Errorf("%+v", asks[0].Decision)
	}
	if b, err := n.Charge("tokens", "acme", 70); err != nil || b.Used != 70*crdt.Token {
		t.Errorf("%+v, %v", b, err)
	}
	n.give(t, "org", "acme", "", "")
	wantTake(t, n, "requests", "acme|ann", 1, 60, 58)
}

// A reload can change a plan's capacity and rate, or remove the plan.
func TestAReloadChangesPlans(t *testing.T) {
	n := withPlans(t)
	n.give(t, "org", "acme", "scale", "")
	wantTake(t, n, "requests", "acme|ann", 1, 600, 599)
	set := n.InForce().Set.Limits
	larger := append([]crdt.Definition(nil), set...)
	for i := range larger {
		if larger[i].Name == "requests@scale" {
			larger[i].Capacity = 700 * crdt.Token
		}
	}
	if err := n.Force(larger, 4); err != nil {
		t.Fatal(err)
	}
	wantTake(t, n, "requests", "acme|ann", 1, 700, 698)
	if err := n.Force([]crdt.Definition{*n.InForce().Set.Find("requests")}, 5); err != nil {
		t.Fatal(err)
	}
	wantTake(t, n, "requests", "acme|ann", 1, 60, 57)
}

// When a plan's rate changes, the time before the change is refilled at the old rate.
func TestANewRateOfAPlanDoesNotPayForTheTimeBefore(t *testing.T) {
	n := withPlans(t)
	n.give(t, "org", "acme", "scale", "")
	wantTake(t, n, "requests", "acme|ann", 600, 600, 0)
	n.refill.Shown[crdt.Quorum].Add(int64(time.Second))
	set := slices.Clone(n.InForce().Set.Limits)
	for i := range set {
		if set[i].Name == "requests@scale" {
			set[i].Rate = mustRate(t, "6000/m")
		}
	}
	if err := n.Force(set, 4); err != nil {
		t.Fatal(err)
	}
	wantTake(t, n, "requests", "acme|ann", 1, 600, 9)
}

// topUpBucket stores a top-up in the bucket itself, as older releases did.
func (n *quotas) topUpBucket(name, key string, tokens int64) {
	l := n.Find(name)
	b := n.store.Open(l, key, store.Admit)
	defer b.Close()
	b.TopUp(&l.Definition, l.Reading(), crdt.Milli(tokens)*crdt.Token, b.OwnSlot())
}

// A top-up can be spent in the current window, even if it precedes the key's first take. A token
// bucket accepts no top-ups.
func TestATopUpMayBeUsed(t *testing.T) {
	n := withPlans(t)
	n.topUpBucket("tokens", "acme", 50)
	wantTake(t, n, "tokens", "acme", 1000, 1000, 50)
	wantTake(t, n, "tokens", "acme", 50, 1000, 0)
	if d, err := n.Take("tokens", "acme", 1); err != nil || d.Allowed {
		t.Errorf("%+v, %v", d, err)
	}
	if err := n.CheckTopUp(n.Find("requests"), 1); err == nil {
		t.Error("a limit that refills was topped up")
	}
}

// At midnight, a quota restarts with the plan's capacity and without top-ups.
func TestAPlansQuotaBeginsAnew(t *testing.T) {
	n := withPlans(t)
	n.give(t, "org", "acme", "small", "")
	n.topUpBucket("tokens", "acme", 5)
	wantTake(t, n, "tokens", "acme", 10, 10, 5)
	n.pass(24 * time.Hour)
	wantTake(t, n, "tokens", "acme", 3, 10, 7)
	n.reach(1) // on the minority side of a partition, this node may spend nothing of the next window
	n.pass(24 * time.Hour)
	if d, err := n.Take("tokens", "acme", 1); err != nil || d.Allowed {
		t.Errorf("%+v, %v", d, err)
	}
}

// When customers have plans, a take for a known key must still do no account lookup and no allocation.
func TestATakeWithPlansAllocatesNothing(t *testing.T) {
	n := withPlans(t)
	n.give(t, "org", "acme", "scale", "")
	n.Take("requests", "acme|ann", 1)
	n.Buckets().Drain(nil, false)
	if got := testing.AllocsPerRun(500, func() { n.Take("requests", "acme|ann", 1) }); got != 0 {
		t.Errorf("%v allocations", got)
	}
}

// In a full limit, making room for one key of a request may evict the new, still unused bucket of
// another key. A customer with a plan must still get its own bucket, and not an overflow bucket.
func TestACustomerWithAPlanKeepsItsBucketInACrowdedRequest(t *testing.T) {
	n := withPlans(t)
	l := n.Find("tokens")
	for i := range 300 {
		n.Take("tokens", fmt.Sprint("filler", i), 5)
	}
	for i := range 50 {
		org := fmt.Sprint("customer", i)
		n.give(t, "org", org, "small", "")
		asks := []Ask{{Key: org, Decision: Decision{Limit: l.For(org), Cost: 2}}}
		for j := range 30 {
			asks = append(asks, Ask{Key: fmt.Sprint("stranger", i, "-", j), Decision: Decision{Limit: l, Cost: 2}})
		}
		n.Draw(asks)
		if asks[0].Shared || !asks[0].Allowed {
			t.Fatalf("%s: %+v", org, asks[0].Decision)
		}
	}
}

func TestTakesWithCompositeKeysDoNotAllocate(t *testing.T) {
	n := withPlans(t)
	n.give(t, "org", "acme", "scale", "")
	for _, key := range []string{"acme|ann", "acme:ann"} {
		if allocations := testing.AllocsPerRun(50, func() { n.Take("requests", key, 1) }); allocations > 0 {
			t.Errorf("%s: %v allocations", key, allocations)
		}
	}
}
