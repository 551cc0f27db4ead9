package agreement

import (
	"strings"

	"github.com/openclaw/edge/crdt"
)

// drift is the difference between two sets of limits. It is kept, because findings and metrics ask
// for each limit again and again.
type drift struct {
	file, active *crdt.Set
	differs      map[string]bool // by the name of a limit, or of a plan's entry for it
}

// Drift reports whether the named limit in this node's config file differs from the active definition.
func (a *Agreement) Drift(limit string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if active := a.InForce(); a.drift.file != a.file || a.drift.active != active {
		a.drift = drift{file: a.file, active: active, differs: map[string]bool{}}
		a.drift.add(a.file, active)
		a.drift.add(active, a.file)
	}
	return a.drift.differs[limit]
}

// add records the definitions of a set that the other lacks or has changed. A plan's entry counts
// for its limit too.
func (d *drift) add(set, other *crdt.Set) {
	for i := range set.Limits {
		own := &set.Limits[i]
		if theirs := other.Find(own.Name); theirs == nil || !own.Same(theirs) {
			limit, _, _ := strings.Cut(own.Name, "@")
			d.differs[own.Name], d.differs[limit] = true, true
		}
	}
}
