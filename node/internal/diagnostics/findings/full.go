package findings

import (
	"fmt"
	"strings"
)

// Shortage describes a node that is near --max-memory.
type Shortage struct {
	Grown          string   // the table that has grown most
	Largest        []string // tables, the largest first
	Limits         []FullLimit
	RatingsAreFull bool
}

// FullLimit is a limit that gets no more memory.
type FullLimit struct {
	Name    string
	Buckets int64
}

func (d *diagnosis) checkMemory() {
	m := d.Shortage
	if m == nil {
		return
	}
	var effects, limits []string
	action := "give each node more memory, which --max-memory auto uses without a restart"
	for _, l := range m.Limits {
		limits = append(limits, fmt.Sprintf("%s (%d buckets)", l.Name, l.Buckets))
	}
	if len(limits) > 0 {
		effects = append(effects, "new keys of "+list(limits)+" share overflow buckets, or are denied if the limit is strict")
		action = "if the keys are invented, block their source, set the limit's max_buckets below that number, and reload, so that new keys replace " +
			"those with one token in use, unless the limit is strict; otherwise " + action
	}
	if m.RatingsAreFull {
		effects = append(effects, "new subjects cannot be rated")
	}
	problem := "this node is near its --max-memory, but all limits still admit new keys"
	if len(effects) > 0 {
		problem = "this node is near its --max-memory, so " + strings.Join(effects, ", and ")
	}
	d.add(finding{
		id: "memory_full", severity: warning, alert: "OpenClawMemoryNearlyFull", nodes: []string{d.Node},
		problem: problem + "; the table that has grown most is " + m.Grown + " (largest: " + list(m.Largest) + ")",
		action:  action,
	})
}
