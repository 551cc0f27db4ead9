package startup

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Gate
		for _, end := range []struct {
			name    string
			do      func()
			applied int32
		}{
			{"the load ends", func() { g.Set(Data{}) }, MaxWaiting},
			{"time runs out", func() { time.Sleep(MaxWait) }, 0},
			{"the node stops", func() { g.Stop(); time.Sleep(closedWithin) }, 0},
		} {
			g.Set(Data{IsLoading: true})
			var applied atomic.Int32
			for range MaxWaiting + 5 {
				go func() {
					if g.AwaitData(t.Context(), nil, time.Hour) {
						applied.Add(1)
					}
				}()
			}
			synctest.Wait()
			end.do()
			synctest.Wait()
			if applied.Load() != end.applied || g.waiting.Load() != 0 {
				t.Errorf("%s: %d calls were applied, want %d; %d still wait", end.name, applied.Load(), end.applied, g.waiting.Load())
			}
		}
	})
}

func TestOnlyCallsBeforeCatchingUpAreAUse(t *testing.T) {
	var beforeRun, started Gate
	beforeRun.Wait()
	allocations := testing.AllocsPerRun(100, func() { started.Set(Data{}); started.Wait() })
	if !beforeRun.WasUsed() || started.WasUsed() || allocations != 0 {
		t.Errorf("before Run: %v; after the start: %v, with %v allocations", beforeRun.WasUsed(), started.WasUsed(), allocations)
	}
}
