package limits

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// sleepUntil waits for an offset into the next window of this length.
func sleepUntil(length, offset time.Duration) {
	time.Sleep(time.Until(time.Now().Truncate(length).Add(length + offset)))
}

// drain takes single tokens until one is denied.
func drain(o *harness.Operator, limit, key string) (allowed int) {
	for ; allowed < 1000; allowed++ {
		if d, err := o.Take(limit, key, 1); err != nil || !d.Allowed {
			break
		}
	}
	return allowed
}

func TestShortWindowsAreExactOnOneNode(t *testing.T) {
	seeds.SkipSlow(t)
	for _, length := range []time.Duration{time.Second, 10 * time.Second} {
		for phase := time.Duration(0); phase < length; phase += length * 3 / 13 { // vary the phase of the refill clock, which starts with the node
			harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
				time.Sleep(phase)
				nodes, lives := harness.Operators(t, net, 1, fmt.Sprintf("limits: [{name: a, key: org, capacity: 20, window: %v}]", length))
				defer harness.StopAll(lives...)
				for i := range 5 {
					first := drain(nodes[0], "a", "acme")
					time.Sleep(time.Until(time.Now().Truncate(length).Add(length - time.Millisecond)))
					if late := drain(nodes[0], "a", "acme"); first != 20 || late != 0 {
						t.Errorf("%v, phase %v, window %d: %d allowed at its start and %d at its end", length, phase, i, first, late)
					}
					time.Sleep(2 * time.Millisecond)
				}
			})
		}
	}
}

func TestShortWindowsWorkWithOtherSettings(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: a, key: org, capacity: 20, window: second}]\nplans: {pro: {a: 50}, all: {a: unlimited}}", func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/org=pro?plan=pro", "PUT /-/plans/org=all?plan=all", `PUT /-/plans/org=own {"overrides":{"a":70}}`)
		for range 2 {
			sleepUntil(time.Second, 100*time.Millisecond)
			for key, want := range map[string]int{"free": 20, "pro": 50, "own": 70, "all": 1000} {
				if got := drain(a, "a", key); got != want {
					t.Errorf("%s: %d allowed, want %d", key, got, want)
				}
			}
		}
		end := time.Now().Truncate(time.Second).Add(time.Second).UTC().Format(time.RFC3339)
		a.Want("POST /v1/take/a/free", `^429 "a";q=20;w=1 .*"refill_rate":0,"window":"second","resets_at":"`+end+`","retry_after_ms":9\d\d,`)
		a.Want("POST /v1/topup/a/free?tokens=5", "^400 .*shorter than a minute")
		a.OK("POST /v1/charge/a/debtor?cost=45")
		a.Want("POST /v1/take/a/debtor", `"retry_after_ms":19\d\d,`)
		time.Sleep(2 * time.Second)
		if got := drain(a, "a", "debtor"); got != 15 {
			t.Errorf("%d allowed two windows after a charge of 45, want 15", got)
		}
	})
}

// Three nodes 80 ms apart receive three times the limit for a minute. The test starts them at
// several offsets within a second, because a short window rounds each node's refill clock to whole
// windows, and at some offsets the nodes round differently.
func TestShortWindowsRepayWhatTheClusterOvershoots(t *testing.T) {
	fixture.SkipIfShort(t)
	for phase := time.Duration(0); phase < time.Second; phase += 125 * time.Millisecond {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			time.Sleep(phase)
			net.Default(memnet.Link{Delay: 80 * time.Millisecond})
			nodes, lives := harness.Operators(t, net, 3, "limits: [{name: a, key: org, capacity: 20, window: second}]")
			defer harness.StopAll(lives...)
			sleepUntil(10*time.Second, 0)
			allowed := 0
			for i := range 3600 {
				if d, _ := nodes[i%3].Take("a", "acme", 1); d.Allowed {
					allowed++
				}
				time.Sleep(time.Second / 60)
			}
			ratio := float64(allowed) / 1200
			t.Logf("phase %v: %.3f of the limit", phase, ratio)
			if ratio < 0.95 || ratio > 1.05 {
				t.Fail()
			}
			for i, from := range nodes { // every node counts what another has taken in this window
				sleepUntil(time.Second, 50*time.Millisecond)
				key := fmt.Sprint("idle", i)
				drain(from, "a", key)
				time.Sleep(600 * time.Millisecond)
				if more := drain(nodes[(i+1)%3], "a", key) + drain(nodes[(i+2)%3], "a", key); more > 0 {
					t.Errorf("phase %v: %d more were allowed after node %d had used the window up", phase, more, i)
				}
			}
		})
	}
}

func TestWindowsOfAnyLengthReset(t *testing.T) {
	fixture.SkipIfShort(t)
	harness.Story(t, 3, "limits: [{name: a, key: org, capacity: 100, window: 15m}, {name: b, key: org, capacity: 3, window: 90s}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		for limit, length := range map[string]time.Duration{"a": 15 * time.Minute, "b": 90 * time.Second} {
			sleepUntil(length, time.Second) // time.Truncate finds the window boundaries, because windows count from a multiple of both lengths
			used := drain(nodes[0], limit, "acme")
			nodes[1].Restart()
			sleepUntil(length, -time.Second)
			before := drain(nodes[1], limit, "acme")
			time.Sleep(2 * time.Second)
			if after := drain(nodes[2], limit, "acme"); before != 0 || after != used || used == 0 {
				t.Errorf("%s: %d allowed, then %d before the window ended and %d after", limit, used, before, after)
			}
		}
	})
}
