package findings

import (
	"fmt"
	"slices"
)

// minMemoryPercent is the share of the largest member's memory that the others need. A full node's
// data peaks at about that share of its memory.
const minMemoryPercent = 75

// Memory is what a member has announced about its memory.
type Memory struct {
	MiB    int64 // the lower of --max-memory and its hard limit; 0 if it has announced none
	HasMax bool  // it has --max-memory
}

// checkMemoryDiffers reports the members that cannot hold what the largest one admits. If no member
// has --max-memory, none stops a flood, so equal sizes would not help.
func (d *diagnosis) checkMemoryDiffers() {
	isKnown := func(m *Member) bool { return m.isAlive() && m.Memory.MiB > 0 }
	if !slices.ContainsFunc(d.Members, func(m Member) bool { return isKnown(&m) && m.Memory.HasMax }) {
		return
	}
	largest := new(Member)
	for i := range d.Members {
		if m := &d.Members[i]; isKnown(m) && m.Memory.MiB > largest.Memory.MiB {
			largest = m
		}
	}
	small := d.where(func(m *Member) bool { return isKnown(m) && m.Memory.MiB*100 < largest.Memory.MiB*minMemoryPercent })
	if len(small) == 0 {
		return
	}
	var sizes []string
	for _, node := range small {
		sizes = append(sizes, d.member(node).withMemory())
	}
	d.add(finding{
		id: "memory_differs", severity: warning, after: settling, nodes: small,
		problem: fmt.Sprintf("much less memory on %s than on %s; every node stores the keys that any node admits, so a flood can take the smaller ones past their limit",
			list(sizes), largest.withMemory()),
		action: "give the smaller nodes more memory, or set --max-memory on all nodes to a size that each of them has",
	})
}

func (m *Member) withMemory() string {
	if !m.Memory.HasMax {
		return fmt.Sprintf("%s (%d MiB, no --max-memory)", m.Node, m.Memory.MiB)
	}
	return fmt.Sprintf("%s (%d MiB)", m.Node, m.Memory.MiB)
}
