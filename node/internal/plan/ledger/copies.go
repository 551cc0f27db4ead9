package ledger

import (
	"cmp"
	"slices"
)

// maxCopies is the maximum length of Copies. A copy replaces the earlier copies that it makes
// redundant, so more than two are rare. At the maximum, the oldest copy absorbs the second oldest.
// That loses information only if the customer was erased between those two: both are then
// discarded, and the grant moves to the window of the next copy.
const maxCopies = 8

// Copies holds the versions of one grant that were written at different times, oldest first.
// Together they count as a single grant. They are stored separately because this node may yet learn
// that the customer was erased between two of them. It must then discard only the earlier one,
// which would be impossible after a merge.
type Copies []Grant

// Add returns c with g added, and reports whether the copies changed. It may modify c.
func (c Copies) Add(g *Grant) (_ Copies, changed bool) {
	if slices.ContainsFunc(c, func(later Grant) bool { return repeats(&later, g) }) {
		return c, false
	}
	before := len(c)
	c = slices.DeleteFunc(c, func(earlier Grant) bool { return repeats(g, &earlier) })
	i, found := slices.BinarySearchFunc(c, g, func(a Grant, b *Grant) int { return cmp.Compare(a.At, b.At) })
	switch {
	case found:
		return c, c[i].Merge(g) || len(c) < before
	case i == 1 && len(c) == maxCopies:
		return c, c[0].absorb(*g)
	}
	if c = slices.Insert(c, i, *g); len(c) > maxCopies {
		c[0].absorb(c[1])
		c = slices.Delete(c, 1, 2)
	}
	return c, true
}

// absorb merges a later copy into g, and reports whether g changed. g keeps its stamp and owners,
// so every erasure that covered g still does.
func (g *Grant) absorb(later Grant) bool {
	later.At, later.Owners = g.At, g.Owners
	return g.Merge(&later)
}

// repeats reports whether the later copy makes the earlier one redundant, regardless of when an
// erasure happens.
func repeats(later, earlier *Grant) bool {
	merged := *later
	return slices.Equal(later.Owners, earlier.Owners) && !merged.Merge(earlier)
}

// Merged returns the effective grant, which is the merge of all copies. c must not be empty.
func (c Copies) Merged() Grant {
	g := c[0]
	for i := 1; i < len(c); i++ {
		g.Merge(&c[i])
	}
	return g
}
