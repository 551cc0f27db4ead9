package reservations

import (
	"regexp"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const exactLimits = `limits:
  - {name: quota, key: org, capacity: 100000, window: lifetime, counts: tokens}
  - {name: pool, key: user, capacity: 5, in_flight: true}
groups: {chat: [quota, pool]}`

// newID sends a reserve or a renewal, and returns the ID.
func newID(o *harness.Operator, request string) string {
	o.T.Helper()
	return regexp.MustCompile(`"id":"([^"]+)"`).FindStringSubmatch(o.Do(request, ""))[1]
}

func TestARenewalCanBeRepeatedAsLongAsItLasts(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 1, exactLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		o, first := nodes[0], map[string]string{}
		for _, name := range []string{"quota?", "chat?user=bob&"} {
			renew := "POST /v1/renew/" + newID(o, "POST /v1/reserve/"+name+"org=ann&tokens=500&ttl=2s") + "?tokens=100&ttl=6m"
			first[renew] = newID(o, renew)
		}
		for _, wait := range []time.Duration{5 * time.Second, 310 * time.Second} { // after 310 s, the old ID is forgotten
			time.Sleep(wait)
			for renew, id := range first {
				o.Want(renew, id)
			}
		}
		o.WantUsage("org=ann", 1000, 0)
	})
}

func TestADuplicateRenewalHoldsNothing(t *testing.T) {
	seeds.SkipSlow(t)
	for _, apart := range []time.Duration{0, 6 * time.Second} { // simultaneous renewals get the same ID; later ones get a different deadline
		for settled := range 2 {
			harness.Story(t, 2, exactLimits, func(net *memnet.Network, nodes []*harness.Operator) {
				a, b := nodes[0], nodes[1]
				renew := "POST /v1/renew/" + newID(a, "POST /v1/reserve/chat?org=ann&user=bob&tokens=500&ttl=125s") + "?tokens=100&ttl=2m"
				time.Sleep(2 * time.Second)
				harness.Partition(net, true, a.Machine, b.Machine)
				ids := []string{newID(a, renew)}
				time.Sleep(apart)
				ids = append(ids, newID(b, renew))
				harness.Partition(net, false, a.Machine, b.Machine)
				time.Sleep(15 * time.Second)
				a.WantUsage("org=ann", 500, 0)
				b.WantUsage("user=bob", 1, 0)
				b.OK("POST /v1/settle/" + ids[settled] + "?tokens=30")
				time.Sleep(3 * time.Second)
				b.WantUsage("org=ann", 130, 0)
				a.WantUsage("user=bob", 0, 0)
			})
		}
	}
}

// Both sides of a partition refund the estimates, so the usage is briefly below zero when the
// partition heals.
func TestAQuotaIsExactDespiteTrafficDuringACorrection(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 3, exactLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		for range 4 {
			a.OK("POST /v1/reserve/quota/ann?cost=4000&ttl=8s")
		}
		time.Sleep(2 * time.Second)
		harness.Partition(net, true, a.Machine, b.Machine, c.Machine)
		time.Sleep(10 * time.Second)
		harness.Partition(net, false, a.Machine, b.Machine, c.Machine)
		for i := range 1000 {
			id := newID(nodes[i%3], "POST /v1/reserve/quota/ann?cost=10")
			time.Sleep(10 * time.Millisecond)
			nodes[i%3].OK("POST /v1/settle/" + id + "?used=1")
		}
		time.Sleep(5 * time.Second)
		for _, o := range nodes {
			o.WantUsage("org=ann", 1000, 0)
		}
	})
}

func TestAnEstimateThatWasCreditedDoesNotPayForLaterTakes(t *testing.T) {
	harness.Story(t, 1, exactLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.OK("POST /v1/reserve/quota/ann?cost=100&ttl=20s", "POST /v1/credit/quota/ann?tokens=100")
		o.Restart()
		time.Sleep(25 * time.Second)
		o.OK("POST /v1/take/quota/ann?cost=7")
		o.WantUsage("org=ann", 7, 0)
	})
}

func TestASlotIsReleasedOnANodeThatHasNotHeardOfIt(t *testing.T) {
	harness.Story(t, 2, exactLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b := nodes[0], nodes[1]
		harness.Partition(net, true, a.Machine, b.Machine)
		slot, tokens := newID(a, "POST /v1/reserve/pool/bob"), newID(a, "POST /v1/reserve/quota/ann?cost=5")
		renewed := newID(a, "POST /v1/renew/"+newID(a, "POST /v1/reserve/pool/bob"))
		keyed := doKeyed(a, limiter.OpReserve, "pool", "bob", 1).ID
		for id, want := range map[string]int{keyed: 202, slot: 202, renewed: 202, tokens: 400} {
			if status, body := b.Try("POST /v1/settle/"+id, ""); status != want {
				t.Errorf("got %d %s, want %d", status, body, want)
			}
		}
		harness.Partition(net, false, a.Machine, b.Machine)
		time.Sleep(10 * time.Second)
		a.WantUsage("user=bob", 0, 0)
	})
}

// doKeyed carries out an operation, with one idempotency key for each kind.
func doKeyed(o *harness.Operator, kind limiter.OpKind, limit, key string, cost int64) *limiter.Operation {
	o.T.Helper()
	var res decision.Result
	err := o.Decisions.Prepare(&decision.Request{Op: decision.Reserve, Name: limit, Key: key, Cost: cost, HasCost: true}, &res)
	op := &limiter.Operation{Kind: kind, Asks: res.Asks(), TTL: time.Minute, Key: [12]byte{1, byte(kind)}}
	if err == nil {
		err = reserve.Keyed{R: o.Reservations}.Do(op)
	}
	if err != nil {
		o.T.Fatal(err)
	}
	return op
}

func TestDuplicateKeyedRequestsCountOnceDespiteTraffic(t *testing.T) {
	seeds.SkipSlow(t)
	for kind, want := range map[limiter.OpKind]float64{limiter.OpCredit: 0, limiter.OpReset: 0, limiter.OpCharge: 10_000, limiter.OpTake: 10_000} {
		for _, apart := range []time.Duration{0, time.Second} { // simultaneous duplicates get the same record ID; later ones get different IDs
			harness.Story(t, 3, exactLimits, func(net *memnet.Network, nodes []*harness.Operator) {
				a, b, c := nodes[0], nodes[1], nodes[2]
				a.OK("POST /v1/take/quota/ann?cost=5000")
				time.Sleep(2 * time.Second)
				harness.Partition(net, true, a.Machine, b.Machine, c.Machine)
				doKeyed(a, kind, "quota", "ann", 5000)
				time.Sleep(apart)
				doKeyed(b, kind, "quota", "ann", 5000)
				harness.Partition(net, false, a.Machine, b.Machine, c.Machine)
				for i := range 300 {
					nodes[i%3].MustTake("quota", "ann", 1)
					time.Sleep(10 * time.Millisecond)
				}
				time.Sleep(5 * time.Second)
				c.WantUsage("org=ann", want+300, 0)
			})
		}
	}
}

func TestARefundCountsBeforeItsBucketArrives(t *testing.T) {
	harness.Story(t, 2, exactLimits, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b := nodes[0], nodes[1]
		harness.Partition(net, true, a.Machine, b.Machine)
		id := newID(a, "POST /v1/reserve/quota/ann?cost=4000")
		if err := b.Items().Load(a.BatchesOf(map[string]bool{"ann": true}, 1<<20)[0], time.Now(), crdt.Readings{}); err != nil {
			a.T.Error(err)
		}
		time.Sleep(10 * time.Second)
		b.OK("POST /v1/settle/"+id+"?used=50", "POST /v1/charge/quota/ann?cost=7")
		harness.Partition(net, false, a.Machine, b.Machine)
		time.Sleep(20 * time.Second)
		a.WantUsage("org=ann", 57, 0)
	})
}
