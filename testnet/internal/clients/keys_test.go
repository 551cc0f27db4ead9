package clients

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
)

// waitForKeys makes the driver start a job for each of that many keys, whose tokens the test holds. These jobs take all places for their priority.
func (b *batch) waitForKeys(keys, capacity int) {
	const places, atOnce = 56, 50
	for first := 0; first < keys; first += atOnce { // one round trip at a time would take minutes
		last := min(first+atOnce, keys)
		var holds sync.WaitGroup
		for i := first; i < last; i++ {
			holds.Go(func() {
				if status := b.node.Post(fmt.Sprintf("/v1/reserve/batch/busy%d?ttl=10m&cost=%d", i, capacity)); status != http.StatusOK {
					b.t.Error("a reservation got", status)
				}
			})
		}
		holds.Wait()
		for i := first; i < last; i++ {
			b.send(b.t, object{"op": "start", "limit": "batch", "key": fmt.Sprint("busy", i), "count": 1, "label": "busy", "queue": object{}, "deadline_ms": 3_600_000, "ttl_ms": 600_000})
		}
		for range last - first {
			expect(b.t, "start", b.receive(b.t), nil)
		}
	}
	b.node.Eventually(patience, "all places are taken", func() bool { return b.node.Metric(`openclaw_waiters{bucket="batch"}`) >= places })
}

func TestAJobDoesNotWaitForOtherKeys(t *testing.T) { runBesideOtherKeys(t, 100) }

func TestAJobDoesNotWaitFor10000OtherKeys(t *testing.T) {
	if os.Getenv("OPENCLAW_LONG") == "" {
		t.Skip("it runs 40,000 jobs; set OPENCLAW_LONG=1")
	}
	runBesideOtherKeys(t, 10_000)
}

func runBesideOtherKeys(t *testing.T, keys int) {
	const longer = 600_000 // ms; the test's patience ends first
	allowed := object{"allowed": true, "degraded": false}
	eachBatch(t, func(string) int { return 10 }, func(t *testing.T, b *batch, capacity int) {
		b.waitForKeys(keys, capacity)

		// A full bucket serves takes and reservations of any tenant and priority.
		for i, queue := range []object{{}, {"tenant": "acme"}, {"priority": "low"}} {
			key := fmt.Sprint("idle", i)
			b.call(object{"op": "wait", "limit": "batch", "key": key, "queue": queue, "deadline_ms": longer}, allowed)
			b.call(object{"op": "reserve", "limit": "batch", "key": key, "queue": queue, "deadline_ms": 1, "ttl_ms": longer}, allowed)
			b.call(object{"op": "exit", "how": "return"}, nil)
		}

		// Jobs behind others in a line are served as far as the tokens reach, however short their deadline is.
		line := object{"op": "load", "limit": "batch", "key": "line", "count": 30, "concurrency": 30, "queue": object{}, "deadline_ms": 1}
		b.call(line, object{"allowed": 10.0, "denied": 20.0, "degraded": 0.0})

		// A denial has the node's Retry-After, which is the end of the test's reservation.
		b.hold("batch/empty", capacity)
		denied := object{"allowed": false, "reason": "rate_limited", "retry_after_ms": []any{60_000.0, 700_000.0}}
		b.call(object{"op": "reserve", "limit": "batch", "key": "empty", "queue": object{}, "deadline_ms": 1, "ttl_ms": longer}, denied)

		// The second job is served once its bucket has refilled.
		for range 2 {
			b.call(object{"op": "wait", "limit": "provider", "key": "m", "cost": 1000, "queue": object{}, "deadline_ms": longer}, allowed)
		}
	})
}

func TestAJobWithoutAPlaceKeepsItsTurn(t *testing.T) {
	eachBatch(t, func(string) int { return 2 }, func(t *testing.T, b *batch, capacity int) {
		b.waitForKeys(56, capacity)
		release := b.hold("batch/m", 1)
		b.start(object{"limit": "batch", "key": "m", "cost": 2, "count": 1, "label": "large", "queue": object{}})
		for _, queue := range []object{{}, {"priority": "low"}} {
			small := object{"op": "load", "limit": "batch", "key": "m", "count": 1, "concurrency": 1, "queue": queue, "deadline_ms": 1}
			b.call(small, object{"denied": 1.0})
		}
		release()
		if served := b.awaitEnded(1); !slices.Equal(served, []string{"large"}) {
			t.Fatal("the tokens went to", served)
		}
	})
}
