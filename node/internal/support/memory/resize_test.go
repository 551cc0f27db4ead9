package memory

import (
	"math"
	"testing"
	"testing/synctest"
	"time"
)

func TestABudgetFollowsAResize(t *testing.T) {
	var c container
	defer func(real *hardLimits) { process = real }(process)
	process, c.bytes = c.limits(), 128<<20
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(math.MaxInt64, func(bool) Sizes { return Sizes{Tables: map[Table]int64{flood: 100 << 20}} })
		go b.Run(t.Context())
		for i, limit := range []int64{128 << 20, 512 << 20, 96 << 20} {
			process.mu.Lock()
			c = container{bytes: uint64(limit), period: int64(i)}
			process.mu.Unlock()
			time.Sleep(time.Minute)
			if b.Max() != limit || b.Room(0).Limit != limit || new(Budget).Room(0).Limit != limit {
				t.Errorf("at %d MiB, Max is %d, and Room is %+v", limit>>20, b.Max(), b.Room(0))
			}
			if isFull := b.Shortage() != nil; isFull != (limit < 512<<20) {
				t.Errorf("at %d MiB, full is %v", limit>>20, isFull)
			}
		}
	})
}
