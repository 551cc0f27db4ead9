package webhooks

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/seeds"
)

const credits = "limits: [{name: quota, key: org, capacity: 0, window: lifetime, strict: true, warn_below: 200}]\n"

func (w *world) expectInLastBody(part string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.bodies) == 0 || !strings.Contains(w.bodies[len(w.bodies)-1], part) {
		w.t.Errorf("the last body lacks %s: %s", part, w.bodies)
	}
}

func TestEachLowBalanceWarnsOnce(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, 3, credits, nil, func(w *world) {
		n := w.nodes[0]
		for bought := 1000; bought <= 2000; bought += 1000 {
			n.OK("POST /v1/topup/quota/acme?tokens=1000", "POST /v1/charge/quota/acme?cost=800")
			w.expect("200 are left")
			n.MustTake("quota", "acme", 1)
			w.expect("199 are left", fmt.Sprintf("warning acme %d/%d", bought-199, bought))
			w.expectInLastBody(`"below":200,"remaining":199`)
			n.OK("POST /v1/credit/quota/acme?tokens=500", "POST /v1/take/quota/acme?cost=699")
			w.expect("a credit", fmt.Sprintf("exhausted acme %d/%d", bought, bought))
		}
		n.OK("POST /v1/topup/quota/acme?tokens=50")
		w.expect("a small top-up", "warning acme 2000/2050")
	})
}

func TestAPurchaseAfterARevocationRearmsTheWarning(t *testing.T) {
	play(t, 1, credits, nil, func(w *world) {
		n := w.nodes[0]
		var refunded struct{ ID string }
		if err := json.Unmarshal([]byte(n.Do("POST /v1/topup/quota/acme?tokens=50", "")), &refunded); err != nil {
			n.T.Fatal(err)
		}
		n.OK("POST /v1/topup/quota/acme?tokens=1000", "POST /v1/charge/quota/acme?cost=900")
		w.expect("low", "warning acme 900/1050")
		n.OK("DELETE /v1/topup/quota/acme?id=" + refunded.ID)
		w.expect("revoked")
		n.OK("POST /v1/topup/quota/acme?tokens=50")
		w.expect("bought again", "warning acme 900/1050")
	})
}

func TestPurchasesCauseNoPercentageWarnings(t *testing.T) {
	play(t, 1, strings.Replace(credits, "warn_below: 200", "warn_at: [50%, 80%]", 1), nil, func(w *world) {
		n := w.nodes[0]
		n.OK("POST /v1/topup/quota/acme?tokens=1000", "POST /v1/charge/quota/acme?cost=990")
		w.expect("low", "warning acme 990/1000 0.5", "warning acme 990/1000 0.8")
		n.OK("POST /v1/topup/quota/acme?tokens=100")
		w.expect("a purchase")
	})
}

func TestADeniedCostAboveTheRemainderIsReportedOnce(t *testing.T) {
	seeds.SkipSlow(t)
	for _, strict := range []string{"false", "true"} {
		play(t, 3, "groups: {all: [quota]}\nlimits: [{name: quota, key: org, capacity: 100, window: month, strict: "+strict+"}]", nil, func(w *world) {
			n := w.nodes[1]
			deny := func(requests ...string) {
				for _, request := range requests {
					n.Want("POST /v1/"+request, "^4(29|00)")
				}
			}
			w.expect("at the start")
			for _, key := range strings.Fields("take group keyed reserve erased") {
				n.MustTake("quota", key, 90)
			}
			n.MustTake("quota", "empty", 100)
			reserve(n, "quota/estimate", 90, "10m")
			deny("take/quota/take?cost=20", "take/all?org=group&cost=20", "take/quota/keyed?cost=20&idempotency_key=a", "reserve/quota/reserve?cost=20",
				"take/quota/large?cost=101", "take/quota/empty?cost=20", "take/quota/estimate?cost=20", "take/quota/erased?cost=101")
			n.OK("POST /-/erase/org=erased")
			w.expect("denied", "denied take 90/100", "denied group 90/100", "denied keyed 90/100", "denied reserve 90/100", "denied large 0/100", "exhausted empty 100/100")
			deny("take/quota/take?cost=30")
			w.expect("denied again")
			n.OK("POST /v1/topup/quota/take?tokens=5")
			w.expect("a top-up")
			deny("take/quota/take?cost=20")
			w.expect("denied after it", "denied take 90/105")
			w.expectInLastBody(`"cost":20,"remaining":15`)
		})
	}
}

func TestANodeThatMissedAPurchaseDoesNotWarn(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, 3, credits, nil, func(w *world) {
		n := w.nodes[0]
		w.reject("", 500)
		n.OK("POST /v1/topup/quota/acme?tokens=1000", "POST /v1/charge/quota/acme?cost=900")
		w.expect("the receiver is down")
		harness.Partition(w.net, true, w.machines[2], w.machines[:2]...)
		w.expect("apart")
		n.OK("POST /v1/topup/quota/acme?tokens=1000")
		time.Sleep(time.Second)
		w.respond(nil)
		time.Sleep(20 * time.Second)
		w.expect("the balance is no longer low")
	})
}

func TestADenialOfAChainReportsItsWholeRemainder(t *testing.T) {
	seeds.SkipSlow(t)
	for _, strict := range []string{"false", "true"} {
		limits := `limits:
  - {name: trial, key: org, capacity: 10, window: lifetime, then: daily}
  - {name: daily, key: org, capacity: 100, window: day, then: credits}
  - {name: credits, key: org, capacity: 0, strict: ` + strict + "}"
		play(t, 3, limits, beforeMidnight(90*time.Second), func(w *world) {
			n := w.nodes[1]
			w.expect("at the start")
			n.OK("POST /v1/take/trial/acme?cost=105")
			w.expect("a split cost", "exhausted acme 10/10")
			deny := func(when string, remaining int) {
				n.Want("POST /v1/take/trial/acme?cost=20", "^429")
				w.expect(when, "denied acme 10/10")
				w.expectInLastBody(fmt.Sprintf(`"cost":20,"remaining":%d,"then":"daily"`, remaining))
			}
			deny("first", 5)
			n.OK("POST /v1/topup/credits/acme?tokens=3")
			deny("after a purchase", 8)
			time.Sleep(30 * time.Second)
			n.OK("POST /v1/take/trial/acme?cost=99")
			deny("on the next day", 4)
		})
	}
}

func TestAPurchaseAfterADowngradeRearmsTheWarning(t *testing.T) {
	seeds.SkipSlow(t)
	allowance := strings.Replace(credits, "lifetime", "3650d", 1)
	play(t, 3, strings.Replace(allowance, "capacity: 0", "capacity: 1000", 1), nil, func(w *world) {
		n := w.nodes[0]
		deny := func() { n.Want("POST /v1/take/quota/acme?cost=300", "^429") }
		n.OK("POST /v1/charge/quota/acme?cost=850")
		w.expect("low", "warning acme 850/1000")
		deny()
		w.expect("a denial", "denied acme 850/1000")
		n.Reload(2, strings.Replace(allowance, "capacity: 0", "capacity: 900", 1))
		w.expect("a lower capacity")
		for _, balance := range []string{"850/950", "850/1000"} {
			n.OK("POST /v1/topup/quota/acme?tokens=50")
			w.expect("a purchase", "warning acme "+balance)
			deny()
			w.expect("a denial after it", "denied acme "+balance)
		}
	})
}

func TestAPurchaseAfterADowngradeRearmsTheThresholds(t *testing.T) {
	seeds.SkipSlow(t)
	for _, c := range []struct{ settings, used, event string }{
		{"window: month, warn_at: 80%", "850", "warning acme 850/%d 0.8"},
		{"window: 3650d, strict: true", "1000", "exhausted acme 1000/%d"},
	} {
		const limits = "limits: [{name: quota, key: org, capacity: %d, %s}]\n"
		play(t, 3, fmt.Sprintf(limits, 1000, c.settings), nil, func(w *world) {
			w.nodes[0].OK("POST /v1/charge/quota/acme?cost=" + c.used)
			w.expect("at first", fmt.Sprintf(c.event, 1000))
			w.nodes[0].Reload(2, fmt.Sprintf(limits, 900, c.settings))
			w.expect("a lower capacity")
			for i, capacity := range []int{950, 1000} {
				w.nodes[i].Want("POST /v1/topup/quota/acme?tokens=50", "^200", fmt.Sprint(i))
				w.expect("a purchase", fmt.Sprintf(c.event, capacity))
			}
			w.nodes[2].Want("POST /v1/topup/quota/acme?tokens=50", "^200", "0")
			w.expect("a retry")
		})
	}
}
