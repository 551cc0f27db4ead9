package reservations

import (
	"regexp"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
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
	harness.Story(t, 1, exactLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		o, first := nodes[0], map[string]string{}
		for _, name := range []string{"quota?", "chat?user=bob&"} {
			renew := "POST /v1/renew/" + newID(o, "POST /v1/reserve/"+name+"org=ann&tokens=500&ttl=2s") + "?tokens=100&ttl=6m"
			first[renew] = newID(o, renew)
		}
		for _, wait := range []time.Duration{5 * time.Second, 310 * time.Second} { // then the old ID is forgotten
			time.Sleep(wait)
			for renew, id := range first {
				o.Want(renew, id)
			}
		}
		o.WantUsage("org=ann", 1000, 0)
	})
}

func TestADuplicateRenewalHoldsNothing(t *testing.T) {
	for _, apart := range []time.Duration{0, 6 * time.Second} { // the same ID, or another deadline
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

// Both sides refund the estimates, so the usage is below zero while they meet.
func TestAQuotaIsExactDespiteTrafficDuringACorrection(t *testing.T) {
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
		for id, want := range map[string]int{slot: 202, renewed: 202, tokens: 400} {
			if status, body := b.Try("POST /v1/settle/"+id, ""); status != want {
				t.Errorf("got %d %s, want %d", status, body, want)
			}
		}
		harness.Partition(net, false, a.Machine, b.Machine)
		time.Sleep(10 * time.Second)
		a.WantUsage("user=bob", 0, 0)
	})
}
