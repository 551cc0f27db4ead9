package memory

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

// The journal makes such garbage just after a restore, which is when a caller would repeat it.
func TestGarbageThatIsMadeDuringAnEstimateTakesNoRoom(t *testing.T) {
	const m = 1 << 20
	held := make([]*[64]byte, 1<<20) // 72 MiB, which take a while to mark
	for i := range held {
		held[i] = new([64]byte)
	}
	budget := NewBudget(512*m, nil)
	fits := func(working int64) bool { return NewEstimate(budget.Room).Add(Need{Working: working}) == nil }
	free := heapPart(512*m, workingPart) + emptyHeap - 72*m
	if fits(free + 8*m) {
		t.Error("the memory that the program holds does not count")
	}

	var makers sync.WaitGroup
	defer makers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	makers.Go(func() {
		for last := new(atomic.Value); ctx.Err() == nil; {
			last.Store(make([]byte, 256<<10))
		}
	})
	for range 5 {
		if !fits(free - 8*m) {
			t.Fatal("garbage counts")
		}
	}
	runtime.KeepAlive(held)
}
