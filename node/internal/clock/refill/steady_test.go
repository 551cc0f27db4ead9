package refill_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

func TestTheStrictClockNeverRunsBackward(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := refill.New(refill.Config{})
		r.SetSteady(crdt.Instant(time.Hour))
		r.SetSteady(crdt.Instant(time.Minute))
		time.Sleep(time.Second)
		if got := time.Duration(r.SteadyNow()); got != time.Hour+time.Second {
			t.Errorf("it reads %v", got)
		}
	})
}

func TestTheStrictClockCountsAStopButNoCorrectionOfTheMachinesClock(t *testing.T) {
	for _, behind := range []time.Duration{0, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			before := refill.New(refill.Config{})
			before.SetSteady(crdt.Instant(24 * time.Hour))
			saved := before.Save(time.Now().Add(behind))
			time.Sleep(time.Minute + behind)
			after := refill.New(refill.Config{})
			after.Restore(saved)
			after.StartSteady(time.Now())
			if stop := time.Duration(after.SteadyNow()) - 24*time.Hour; stop < time.Minute || stop > time.Minute+time.Second {
				t.Errorf("with a clock that was %v behind, a stop of a minute counts as %v", behind, stop)
			}
		})
	}
}

// A node crashes repeatedly during startup. Its clock for strict limits must include the time of
// those attempts. Otherwise the clock would jump, and refill buckets at once, when a node that kept
// running returns.
func TestTheStrictClockCountsAStartThatCrashed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := refill.New(refill.Config{})
		r.SetSteady(crdt.Instant(time.Hour))
		for range 3 {
			saved := r.Save(time.Now())
			time.Sleep(time.Minute)
			r = refill.New(refill.Config{})
			r.Restore(saved)
		}
		r.StartSteady(time.Now())
		if stop := time.Duration(r.SteadyNow()) - time.Hour; stop != 3*time.Minute {
			t.Errorf("three minutes count as %v", stop)
		}
	})
}
