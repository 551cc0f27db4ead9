package webhooks

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestAClusterSendsEachEventOnce(t *testing.T) {
	withoutThird := func(c *config.Config) {
		if c.Node == "edge-2" {
			c.Webhook = nil
		}
	}
	play(t, 3, monthly, withoutThird, func(w *world) {
		for _, n := range w.nodes {
			n.MustTake("quota", "merged", 27)
		}
		w.expect("a node has no webhook", append(warnMany(w.nodes[2], "a", 20), "warning merged 81/100 0.8")...)

		harness.Kill(w.machines[1])
		w.expect("a node is dead", warnMany(w.nodes[0], "b", 20)...)

		w.machines[1].Config.DataDir = nodetest.Disk(t)
		w.machines[1].Start()
		w.expect("it is back with an empty disk")
	})
}

func TestBothSidesOfAPartitionUseOneID(t *testing.T) {
	play(t, 2, monthly, nil, func(w *world) {
		w.respond(func(string) int { return http.StatusServiceUnavailable })
		w.nodes[0].MustTake("quota", "acme", 81)
		time.Sleep(time.Second)
		harness.Partition(w.net, true, w.machines[0], w.machines[1])
		w.respond(nil)
		w.expect("apart", "warning acme 81/100 0.8", "warning acme 81/100 0.8 again")
		harness.Partition(w.net, false, w.machines[0], w.machines[1])
		w.expect("healed")
	})
}

func TestClosedWaitsForAMemberThatIsCutOff(t *testing.T) {
	seeds.SkipSlow(t)
	play(t, 3, daily, beforeMidnight(30*time.Second), func(w *world) {
		harness.Partition(w.net, true, w.machines[2], w.machines[:2]...)
		w.nodes[0].MustTake("quota", "acme", 10)
		w.nodes[2].MustTake("quota", "acme", 5)
		time.Sleep(100 * time.Second)
		w.expect("apart")
		harness.Partition(w.net, false, w.machines[2], w.machines[:2]...)
		time.Sleep(45 * time.Second)
		w.expect("healed", "closed acme 15/100")
	})
}

func TestClosedDoesNotWaitForever(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it plays six hours; set OPENCLAW_LONG=1")
	}
	play(t, 3, daily, beforeMidnight(30*time.Second), func(w *world) {
		harness.Partition(w.net, true, w.machines[2], w.machines[:2]...)
		w.nodes[0].MustTake("quota", "majority", 10)
		w.nodes[2].MustTake("quota", "minority", 5)
		time.Sleep(61 * time.Minute)
		w.expect("after an hour", "closed majority 10/100")
		time.Sleep(5 * time.Hour)
		w.expect("after six", "closed minority 5/100")
	})
}

func TestAFailingReceiverGetsFewRequestsAndLosesNothing(t *testing.T) {
	seeds.SkipSlow(t)
	for _, status := range []int{http.StatusInternalServerError, 0} {
		play(t, 1, monthly, nil, func(w *world) {
			n := w.nodes[0]
			w.respond(func(string) int { return status })
			want := warnMany(n, "a", 500)
			if _, requests := w.take(2 * time.Minute); requests == 0 || requests > 2*len(want)+250 { // each event must be tried at least once
				t.Errorf("status %d: %d requests in two minutes", status, requests)
			}
			if page, log := n.Server().Page(), n.Log.String(); !strings.Contains(page, "\nopenclaw_webhook_backlog 500\n") ||
				!strings.Contains(log, "webhook: delivery failed") || strings.Contains(log, "hunter2") {
				t.Errorf("status %d: wrong backlog or log:\n%s", status, log)
			}
			w.respond(nil)
			time.Sleep(30 * time.Second)
			w.expect("recovered", want...)
			if !strings.Contains(n.Server().Page(), "\nopenclaw_webhook_backlog 0\n") {
				t.Error("the backlog is not 0")
			}
		})
	}
}

// reject responds with a status to the events that contain a text.
func (w *world) reject(text string, status int) {
	w.respond(func(event string) int {
		if strings.Contains(event, text) {
			return status
		}
		return http.StatusOK
	})
}

func TestRejectedEventsHoldUpNoOthers(t *testing.T) {
	seeds.SkipSlow(t)
	for status, count := range map[int]int{404: 500, 500: 500, 502: 2, 0: 40} {
		play(t, 1, monthly, nil, func(w *world) {
			w.reject(" bad", status)
			warnMany(w.nodes[0], "bad", count)
			w.expect("among rejected events", warnMany(w.nodes[0], "good", 10)...)
			time.Sleep(time.Minute)
			w.expect("behind rejected events", warnMany(w.nodes[0], "later", 10)...)
		})
	}
}

func TestARejectedEventHoldsUpNoneOfItsCustomer(t *testing.T) {
	for _, status := range []int{500, 0} {
		play(t, 1, strings.Replace(monthly, "month", "lifetime", 1), nil, func(w *world) {
			w.reject(" 0.8", status)
			w.nodes[0].MustTake("quota", "acme", 100)
			w.expect("the first fails", "warning acme 100/100 0.95", "exhausted acme 100/100")
			w.expect("it still fails")
			w.respond(nil)
			time.Sleep(20 * time.Second)
			w.expect("recovered", "warning acme 100/100 0.8")
			w.nodes[0].Restart()
			w.expect("after a restart")
		})
	}
}

func TestGoneEndsOneEvent(t *testing.T) {
	play(t, 1, monthly, nil, func(w *world) {
		w.reject(" 0.8", http.StatusGone)
		w.nodes[0].MustTake("quota", "acme", 96)
		if events, requests := w.take(time.Minute); len(events) != 1 || requests != 2 || !strings.Contains(w.nodes[0].Log.String(), "status 410") {
			t.Errorf("%d requests, events %q, log:\n%s", requests, events, w.nodes[0].Log)
		}
	})
}

func TestAnOverloadedReceiverGetsFewerRequests(t *testing.T) {
	seeds.SkipSlow(t)
	for _, c := range []struct {
		status, most int
		retryAfter   string
	}{{429, 70, ""}, {502, 70, ""}, {504, 70, ""}, {429, 1, "60"}, {503, 1, "60"}, {500, 200, "60"}} {
		play(t, 1, monthly, nil, func(w *world) {
			w.header = http.Header{"Retry-After": {c.retryAfter}}
			w.reject("", c.status)
			want := warnMany(w.nodes[0], "a", 200)
			if _, requests := w.take(time.Minute); requests == 0 || requests > c.most {
				t.Errorf("%v: %d requests", c, requests)
			}
			w.respond(nil)
			time.Sleep(30 * time.Second)
			w.expect("recovered", want...)
		})
	}
}

func TestASlowReceiverGetsSixteenRequestsAtATime(t *testing.T) {
	play(t, 1, monthly, nil, func(w *world) {
		w.latency = 5 * time.Second
		w.respond(nil)
		warnMany(w.nodes[0], "a", 200)
		_, first := w.take(20 * time.Second)
		_, then := w.take(30 * time.Second)
		if _, rest := w.take(time.Minute); then > 6*16 || first+then+rest != 200 {
			t.Errorf("%d, %d and %d requests", first, then, rest)
		}
	})
}

func TestTheRateIsLimited(t *testing.T) {
	play(t, 1, monthly, func(c *config.Config) { c.Webhook.MaxRate = 5 }, func(w *world) {
		warnMany(w.nodes[0], "a", 200)
		early, _ := w.take(30 * time.Second)
		late, _ := w.take(40 * time.Second)
		if len(early) > 5*30 || len(early)+len(late) != 200 {
			t.Errorf("%d events in 30 s, and %d later", len(early), len(late))
		}
	})
}

func TestAnUndeliveredDenialOutlastsARestart(t *testing.T) {
	play(t, 1, "limits: [{name: quota, key: org, capacity: 100, window: month}]", nil, func(w *world) {
		n := w.nodes[0]
		n.Want("POST /v1/take/quota/stop?cost=101", "^4")
		n.Want("POST /v1/take/quota/erased?cost=101", "^4")
		n.OK("POST /-/erase/org=erased")
		n.Restart()
		w.expect("after a clean stop", "denied stop 0/100")

		w.respond(func(string) int { return 500 })
		n.Want("POST /v1/take/quota/crash?cost=101", "^4")
		w.take(3 * time.Second)
		harness.Kill(n.Machine)
		w.respond(func(string) int { return 200 })
		n.Start()
		w.expect("after a crash", "denied crash 0/100")
	})
}
