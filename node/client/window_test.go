package client

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// traffic is what a window has done with calls that each take roundTrip.
type traffic struct {
	window    window
	roundTrip time.Duration
	calls     sync.WaitGroup

	mu                       sync.Mutex
	running, peak, displaced int
	longestWait              time.Duration
}

func newTraffic(roundTrip time.Duration) *traffic {
	return &traffic{roundTrip: roundTrip, window: window{
		least: minWindow, most: maxWindow, patience: queueFor, roundTrip: func(string) (*node, time.Duration) { return nil, roundTrip },
	}}
}

func (f *traffic) start(t *testing.T, count int, urgent bool) {
	note := func(change func()) {
		f.mu.Lock()
		defer f.mu.Unlock()
		change()
	}
	began := time.Now()
	for range count {
		f.calls.Go(func() {
			err := f.window.pass(t.Context(), "", urgent, func() error {
				note(func() {
					f.running++
					f.peak = max(f.peak, f.running)
					f.longestWait = max(f.longestWait, time.Since(began))
				})
				time.Sleep(f.roundTrip)
				note(func() { f.running-- })
				return nil
			})
			if errors.Is(err, ErrUnavailable) {
				note(func() { f.displaced++ })
			}
		})
	}
}

func (f *traffic) inFlight() int {
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.running
}

func TestTheWindowBoundsDelaysAndDisplacesOnlyAboveTheCeiling(t *testing.T) {
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			f := newTraffic(time.Duration(40+random.IntN(261)) * time.Millisecond)
			perSecond := []int{10, 2000, 5000}[seed%3]
			for range 120 {
				f.start(t, perSecond/10, false)
				time.Sleep(100 * time.Millisecond)
			}
			f.calls.Wait()
			mayDisplace := perSecond > 2000 && f.roundTrip > nearby
			// When calls stop coming, the last 3 s of them drain at the ceiling.
			if (f.displaced > 0) != mayDisplace || f.peak > maxWindow || f.longestWait > 7*time.Second || f.window.used != 0 {
				t.Errorf("%d calls a second at %v: %d displaced, %d at once, a wait of %v", perSecond, f.roundTrip, f.displaced, f.peak, f.longestWait)
			}
		})
	}
}

func TestABatchIsDecidedWhole(t *testing.T) {
	for roundTrip, peak := range map[time.Duration]int{nearby: minWindow, farthest: maxWindow} {
		synctest.Test(t, func(t *testing.T) {
			f := newTraffic(roundTrip)
			f.start(t, 10_000, false)
			time.Sleep(3500 * time.Millisecond)
			f.start(t, 5, false)
			f.calls.Wait()
			if want := map[time.Duration]int{farthest: 5}[roundTrip]; f.displaced != want || f.peak != peak {
				t.Errorf("at %v: %d displaced, %d at once; want %d, and %d", roundTrip, f.displaced, f.peak, want, peak)
			}
		})
	}
}

func TestTheWindowOpensInStepsAgainAfterAnIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTraffic(farthest)
		for range 2 {
			f.start(t, 5000, false)
			for _, want := range []int{128, 256, 384, 512, 640, 704} {
				if got := f.inFlight(); got != want {
					t.Fatalf("%d calls are in flight, want %d", got, want)
				}
				time.Sleep(farthest)
			}
			time.Sleep(time.Minute)
		}
	})
}

func TestSettlementsLeaveRoomForTakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newTraffic(farthest)
		f.window.ramp = ramp{calls: maxWindow, neededAt: time.Now()}
		f.start(t, 5000, true)
		settling := f.inFlight()
		f.start(t, 5000, false)
		if all := f.inFlight(); settling != maxWindow*3/8 || all != maxWindow {
			t.Errorf("%d settlements and %d takes are in flight", settling, all-settling)
		}
		time.Sleep(3500 * time.Millisecond)
		f.start(t, 100, true)
		f.calls.Wait()
		if f.displaced > 0 {
			t.Errorf("settlements have displaced %d calls", f.displaced)
		}
	})
}
