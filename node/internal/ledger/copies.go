package ledger

import (
	"cmp"
	"slices"
)

// maxCopies bounds Copies. A copy replaces the earlier ones that it repeats, so more than two are rare. Beyond the bound, the oldest
// copy absorbs the next one. An erasure between those two leaves the grant in the window of the oldest remaining retry, which is long over.
const maxCopies = 8

// Copies is the grants of one name that were written at different times, oldest first. They count once, but are kept apart: the tombstone of an
// erasure between them may be yet to arrive, and a merge could not be undone.
type Copies []Grant

// Add returns the copies with one more, and whether that changed them. It may modify c.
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

// absorb merges a later copy, and tells whether that changed g. Every erasure that covered g still does.
func (g *Grant) absorb(later Grant) bool {
	later.At, later.Owners = g.At, g.Owners
	return g.Merge(&later)
}

// repeats tells whether an earlier copy adds nothing to a later one, wherever an erasure falls.
func repeats(later, earlier *Grant) bool {
	merged := *later
	return slices.Equal(later.Owners, earlier.Owners) && !merged.Merge(earlier)
}

// Merged returns the grant that counts. c must not be empty.
func (c Copies) Merged() Grant {
	g := c[0]
	for i := 1; i < len(c); i++ {
		g.Merge(&c[i])
	}
	return g
}
