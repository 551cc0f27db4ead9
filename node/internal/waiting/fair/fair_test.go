package fair

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestBackloggedTenantsDifferByAtMostOneCost(t *testing.T) {
	const unit = 1 << 50 // so that the counters wrap around
	var q Queue[int]
	var served, last [5]int64
	r := rand.New(rand.NewPCG(1, 2))
	push := func(tenant int, at int64) *Item[int] {
		it := &Item[int]{Value: tenant, Tenant: fmt.Sprint(tenant), Cost: (1 + r.Int64N(int64(1+10*tenant))) * unit, Arrival: at}
		q.Push(it)
		return it
	}
	for i := range 10 {
		push(i%5, int64(i))
	}
	for at := int64(10); at < 50_000; at++ {
		q.Remove(push(r.IntN(5), at))
		it := q.Pop()
		served[it.Value] += it.Cost / unit
		if slices.Max(served[:])-slices.Min(served[:]) > 41 || it.Arrival < last[it.Value] {
			t.Fatalf("served %v, and then %+v", served, it)
		}
		last[it.Value] = it.Arrival
		push(it.Value, at)
	}
}

func TestAReturnedItemKeepsItsTurn(t *testing.T) {
	var q Queue[string]
	push := func(name string, priority int, cost int64) {
		q.Push(&Item[string]{Value: name, Tenant: name, Priority: priority, Cost: cost})
	}
	push("b", 1, 10)
	push("c", 1, 20)
	b, c := q.Pop(), q.Pop()
	push("d", 1, 1)
	q.Push(c)
	q.Push(b)
	push("a", 0, 99)
	if got := q.Pop().Value + q.Pop().Value + q.Pop().Value + q.Pop().Value; got != "abcd" || q.First() != nil {
		t.Errorf("the order is %s", got)
	}
}

func BenchmarkGrant(b *testing.B) {
	for _, tenants := range []int{16, 256, 4096} {
		b.Run(fmt.Sprint(tenants, "-tenants"), func(b *testing.B) {
			var q Queue[int]
			for i := range 2 * tenants {
				q.Push(&Item[int]{Tenant: fmt.Sprint(i / 2), Cost: int64(50 + i%7)})
			}
			for b.Loop() {
				it := q.Pop()
				q.Push(&Item[int]{Tenant: it.Tenant, Cost: it.Cost})
			}
		})
	}
}
