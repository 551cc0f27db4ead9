package ledger

import (
	"cmp"
	"slices"
)

// maxCopies bounds Copies. A copy replaces the earlier ones that it repeats, so more than two are rare.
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
	if found || i == 0 && len(c) == maxCopies {
		return c, c[i].Merge(g) || len(c) < before
	}
	if c = slices.Insert(c, i, *g); len(c) > maxCopies {
		c[1].Merge(&c[0])
		c = slices.Delete(c, 0, 1)
	}
	return c, true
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
