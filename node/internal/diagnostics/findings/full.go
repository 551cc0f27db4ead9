package findings

import (
	"fmt"
	"strings"
)

// Shortage describes a node that is near --max-memory.
type Shortage struct {
	Load    float64  // the size of the data; the node is full at 1
	Grown   string   // the table that has grown most
	Largest []string // tables, the largest first

	GrownLimit     string // the name of the limit, if Grown is one
	AdvisedBuckets int64  // its max_buckets; 0 if a lower one would not help
	AdvisedBytes   int64  // the memory limit

	IsFull         bool
	Limits         []FullLimit
	RatingsAreFull bool
}

// FullLimit is a limit that gets no more memory.
type FullLimit struct {
	Name      string
	Buckets   int64
	IsBounded bool // it is at max_buckets, so that decides what its new keys get
}

func (d *diagnosis) checkDenying() {
	if len(d.Denying) > 0 {
		d.add(finding{
			id: "limit_full", severity: warning, alert: "OpenClawStrictLimitFull", nodes: []string{d.Node},
			problem: "new keys of " + list(d.Denying) + " are denied, because max_buckets is reached",
			action:  "raise max_buckets and version, and reload; if the keys are invented, block their source too",
		})
	}
}

func (d *diagnosis) checkMemory() {
	m := d.Shortage
	if m == nil {
		return
	}
	cause := "; the table that has grown most is " + m.Grown + " (largest: " + list(m.Largest) + ")"
	if m.IsFull {
		d.add(finding{
			id: "memory_full", severity: warning, alert: "OpenClawMemoryNearlyFull", nodes: []string{d.Node},
			problem: "this node is near its --max-memory" + m.effects() + cause, action: m.remedy(),
		})
		return
	}
	d.add(finding{
		id: "memory_filling", severity: warning, alert: "OpenClawMemoryFilling", nodes: []string{d.Node},
		problem: fmt.Sprintf("this node's data is at %d%% of what --max-memory allows, and at 100%%, the limits that grow admit no new keys", int(m.Load*100)) + cause,
		action:  m.remedy(),
	})
}

func (m *Shortage) effects() string {
	var effects, limits []string
	for _, l := range m.Limits {
		if l.IsBounded {
			effects = append(effects, fmt.Sprintf("%s (%d buckets) has no room beyond its max_buckets", l.Name, l.Buckets))
		} else {
			limits = append(limits, fmt.Sprintf("%s (%d buckets)", l.Name, l.Buckets))
		}
	}
	if len(limits) > 0 {
		effects = append(effects, "new keys of "+list(limits)+" share overflow buckets, or are denied if the limit is strict or a quota of one token")
	}
	if m.RatingsAreFull {
		effects = append(effects, "new subjects cannot be rated")
	}
	if len(effects) == 0 {
		return ", but all limits still admit new keys"
	}
	return ", so " + strings.Join(effects, ", and ")
}

func (m *Shortage) remedy() string {
	action := fmt.Sprintf("give each node %d MiB of memory, and raise --max-memory to that unless it is auto, which needs no restart", m.AdvisedBytes>>20)
	if m.AdvisedBuckets == 0 {
		return action
	}
	return fmt.Sprintf("if the keys of %s are invented, block their source, set its max_buckets to %d, raise version, and reload, which evicts "+
		"keys that have used at most one token; otherwise %s", m.GrownLimit, m.AdvisedBuckets, action)
}
