package agreement

import (
	"testing"

	"github.com/openclaw/edge/crdt"
)

func TestDriftIsComputedOncePerChange(t *testing.T) {
	setOf := func(capacities map[string]crdt.Milli) *crdt.Set {
		var limits []crdt.Definition
		for name, capacity := range capacities {
			limits = append(limits, crdt.Definition{Name: name, Capacity: capacity * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 100})
		}
		set, err := crdt.NewSet(0, 1, limits)
		if err != nil {
			t.Fatal(err)
		}
		return set
	}
	file := setOf(map[string]crdt.Milli{"same": 1, "changed": 1, "removed": 1, "planned": 1})
	active := file
	a := New(Config{InForce: func() *crdt.Set { return active }}, file)
	if a.Drift("changed") {
		t.Error("the file differs from itself")
	}
	active = setOf(map[string]crdt.Milli{"same": 1, "changed": 2, "added": 1, "planned": 1, "planned@pro": 2})
	for name, want := range map[string]bool{"same": false, "unknown": false, "changed": true, "added": true, "removed": true, "planned": true} {
		if a.Drift(name) != want {
			t.Errorf("%s: want the drift %v", name, want)
		}
	}
	if allocs := testing.AllocsPerRun(10, func() { a.Drift("same") }); allocs > 0 {
		t.Errorf("%v allocations: the definitions are compared again", allocs)
	}
}
