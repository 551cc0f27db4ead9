package limits

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const reservedLimits = `limits: [{name: tokens, key: org, capacity: 1000, window: day, strict: %[1]v}]`

// reservation sends a request to reserve or renew, and returns the ID.
func reservation(o *harness.Operator, request string) string {
	o.T.Helper()
	id := regexp.MustCompile(`"id":"([^"]+)"`).FindStringSubmatch(o.Send(request))
	if id == nil {
		o.T.Fatalf("%s has failed", request)
	}
	return id[1]
}

func TestReservationRefundsNothingAfterAReset(t *testing.T) {
	seeds.SkipSlow(t)
	ordinaryAndStrict(t, reservedLimits, func(_ *testing.T, nodes []*harness.Operator) {
		a := nodes[0]
		want := func(used float64) {
			time.Sleep(time.Second)
			for _, o := range nodes {
				o.WantUsage("org=acme", used, 0)
			}
		}
		const reserve = "POST /v1/reserve/tokens/acme?cost=200&ttl="
		below, above, renewed := reservation(a, reserve+"5m"), reservation(a, reserve+"5m"), reservation(a, reserve+"5m")
		reservation(a, reserve+"20s")
		want(800)
		nodes[1].OK("POST /v1/reset/tokens/acme", "POST /v1/take/tokens/acme?cost=600")
		want(600)
		a.Want("GET /v1/buckets/tokens/acme", `^[^?]*"used":600,"reserved":0,[^?]*$`) // no "?": the reset's time must not be listed as an unknown node's slot
		nodes[2].OK("POST /v1/settle/"+below+"?used=50", "POST /v1/settle/"+above+"?used=230")
		want(630)
		renewed = reservation(nodes[2], "POST /v1/renew/"+renewed+"?used=20&ttl=5m")
		want(810)
		a.OK("POST /v1/settle/" + renewed + "?used=10")
		want(640)
		time.Sleep(30 * time.Second) // the reservation with a ttl of 20s expires
		want(640)
	})
}

func TestResetAndReservationsAtOneMomentKeepTheirOrderAcrossARestart(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(reservedLimits, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		const reserve = "POST /v1/reserve/tokens/acme?cost=300&ttl=5m"
		a := nodes[0]
		a.OK("POST /v1/take/tokens/acme", "POST /v1/reset/tokens/acme")
		before := reservation(a, reserve)
		a.OK("POST /v1/reset/tokens/acme")
		after := reservation(a, reserve)
		a.Restart()
		a.OK("POST /v1/settle/" + before + "?used=0")
		a.WantUsage("org=acme", 300, 0)
		a.OK("POST /v1/settle/" + after + "?used=100")
		a.WantUsage("org=acme", 100, 0)
	})
}

func TestResetAlsoHoldsOnceItsWindowHasEnded(t *testing.T) {
	harness.Story(t, 1, fmt.Sprintf(reservedLimits, false), func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.Stop()
		time.Sleep(24*time.Hour - time.Minute)
		a.Start()
		id := reservation(a, "POST /v1/reserve/tokens/acme?cost=300&ttl=5m")
		a.OK("POST /v1/reset/tokens/acme", "POST /v1/take/tokens/acme?cost=500")
		time.Sleep(2 * time.Minute)
		a.OK("POST /v1/settle/" + id + "?used=0")
		a.WantUsage("org=acme&window=previous", 500, 0)
	})
}

func TestReservationRefundsOnlyUnderItsOwnDefinition(t *testing.T) {
	const limits = `limits: [{name: tokens, key: org, capacity: 1000, refill_rate: 1/h, on_partition: %s}]`
	harness.Story(t, 1, fmt.Sprintf(limits, "quorum"), func(_ *memnet.Network, nodes []*harness.Operator) {
		const reserve = "POST /v1/reserve/tokens/acme?cost=200&ttl=5m"
		a := nodes[0]
		first, second := reservation(a, reserve), reservation(a, reserve)
		a.Reload(2, fmt.Sprintf(limits, "open"))
		interim, late := reservation(a, reserve), reservation(a, reserve)
		a.OK("POST /v1/settle/" + first + "?used=0")
		a.WantUsage("org=acme", 400, 0)
		a.OK("POST /v1/settle/" + interim + "?used=0")
		a.WantUsage("org=acme", 200, 0)
		a.Reload(3, fmt.Sprintf(limits, "quorum"))
		a.OK("POST /v1/settle/" + late + "?used=0")
		a.WantUsage("org=acme", 200, 0) // of the two estimates under quorum, one was already refunded while the limit was open
		a.OK("POST /v1/settle/" + second + "?used=0")
		a.WantUsage("org=acme", 0, 0)
	})
}

func TestReloadsAndResetsAtOneMomentKeepTheirOrder(t *testing.T) {
	const limits = `limits: [{name: tokens, key: org, capacity: 1000, refill_rate: 1/h, on_partition: %s}]`
	harness.Story(t, 1, fmt.Sprintf(limits, "quorum"), func(_ *memnet.Network, nodes []*harness.Operator) {
		const reserve, take = "POST /v1/reserve/tokens/acme?cost=200&ttl=5m", "POST /v1/take/tokens/acme?cost=500"
		a := nodes[0]
		a.Reload(2, fmt.Sprintf(limits, "open"))
		id := reservation(a, reserve)
		a.OK("POST /v1/reset/tokens/acme", take, "POST /v1/settle/"+id+"?used=0")
		a.WantUsage("org=acme", 500, 0)
		id = reservation(a, reserve)
		a.Reload(3, fmt.Sprintf(limits, "share"))
		a.OK(take, "POST /v1/settle/"+id+"?used=0")
		a.WantUsage("org=acme", 500, 0)
	})
}

func TestAResetOutlastsTheTTLOfItsBucketWhileAReservationIsOpen(t *testing.T) {
	withEdits(t, "capacity: 10, refill_rate: 10/m, ttl: 10s", func(e *editor) {
		id := e.idOf("POST /v1/reserve/a/ann?cost=5&ttl=10m")
		e.OK("POST /v1/reset/a/ann")
		time.Sleep(30 * time.Second)
		e.edit("capacity: 10, refill_rate: 10/h, ttl: 10s")
		e.OK("POST /v1/take/a/ann?cost=8", "POST /v1/settle/"+id+"?used=0")
		e.wantLeft("ann", 2)
		e.Want("GET /v1/buckets/a/ann", `^[^?]*$`) // no "?": the bucket's metadata must not be listed as slots of an unknown node
	})
}
