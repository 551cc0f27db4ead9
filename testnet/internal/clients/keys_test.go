package clients

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"testing"
)

// waitForKeys makes the driver start a job for each of that many keys, whose tokens the test holds.
// These jobs take all places for their priority.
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

		// Jobs behind others in a line are served as far as the tokens reach, however short their
		// deadline is.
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

// withAndWithoutOtherKeys runs a test twice with each driver: while places are free, and after
// other keys have taken them all.
func withAndWithoutOtherKeys(t *testing.T, test func(b *batch, key string)) {
	eachBatch(t, func(string) int { return 10 }, func(_ *testing.T, b *batch, capacity int) {
		test(b, "alone")
		b.waitForKeys(60, capacity)
		test(b, "crowded")
	})
}

func TestTenantsOfAKeyTakeTurnsWhateverOtherKeysDo(t *testing.T) {
	withAndWithoutOtherKeys(t, func(b *batch, key string) {
		b.hold("batch/"+key, 2)
		b.start(object{"limit": "batch", "key": key, "cost": 9, "count": 1, "label": "acme", "queue": object{"tenant": "acme"}})
		for i := range 3 { // these grants must not count as turns that Acme has waited for
			other := object{"op": "wait", "limit": "batch", "key": fmt.Sprint(key, i), "cost": 10, "queue": object{}, "deadline_ms": 600_000}
			b.call(other, object{"allowed": true})
		}
		small := object{"op": "wait", "limit": "batch", "key": key, "queue": object{"tenant": "globex"}, "deadline_ms": 2000}
		b.call(small, object{"allowed": true})
	})
}

func TestAJobIsDeniedEarlyOnlyIfNoSettlementCanHelp(t *testing.T) {
	withAndWithoutOtherKeys(t, func(b *batch, key string) {
		b.call(object{"op": "take", "limit": "slow", "key": key, "cost": 9}, object{"allowed": true})
		hopeless := object{"op": "wait", "limit": "slow", "key": key, "cost": 10, "queue": object{}, "deadline_ms": 600_000}
		b.call(hopeless, object{"allowed": false, "reason": "rate_limited"}) // the test's patience ends before the deadline

		// The refill rules out this deadline too, but the reservation is released.
		key += "-reserved"
		release := b.hold("slow/"+key, 10)
		b.send(b.t, object{"op": "wait", "limit": "slow", "key": key, "cost": 10, "queue": object{}, "deadline_ms": 300_000})
		b.node.Eventually(patience, "the job waits on the node", func() bool { return b.node.Metric(`openclaw_waiters{bucket="slow"}`) == 1 })
		release()
		expect(b.t, "wait", b.receive(b.t), object{"allowed": true})
	})
}

func TestARepeatedKeyIsAllowedBehindABlockedJob(t *testing.T) {
	withAndWithoutOtherKeys(t, func(b *batch, key string) {
		job := object{"op": "wait", "limit": "batch", "key": key, "cost": 5, "idempotency_key": key, "queue": object{}, "deadline_ms": 300}
		b.call(job, object{"allowed": true, "again": false})
		b.hold("batch/"+key, 5)
		b.start(object{"limit": "batch", "key": key, "cost": 5, "count": 1, "label": "blocked", "queue": object{}})
		b.call(job, object{"allowed": true, "again": true})
		job["idempotency_key"] = key + "-new"
		b.call(job, object{"allowed": false, "reason": "rate_limited"})
	})
}
