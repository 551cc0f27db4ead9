package ledger

import (
	"cmp"
	"slices"
)

// maxCopies bounds Copies. Only a node that does not know a grant writes a new copy, so more than two are rare.
const maxCopies = 8

// Copies is the grants of one name that were written at different times, oldest first. They count once, but are kept apart: the tombstone of an
// erasure between them may be yet to arrive, and a merge could not be undone.
type Copies []Grant

// Add returns the copies with one more, and whether that changed them. It may modify c.
func (c Copies) Add(g *Grant) (_ Copies, changed bool) {
	i, found := slices.BinarySearchFunc(c, g, func(a Grant, b *Grant) int { return cmp.Compare(a.At, b.At) })
	if found || i == 0 && len(c) == maxCopies {
		return c, c[i].Merge(g)
	}
	if c = slices.Insert(c, i, *g); len(c) > maxCopies {
		c[1].Merge(&c[0])
		c = slices.Delete(c, 0, 1)
	}
	return c, true
}

// Merged returns the grant that counts. c must not be empty.
func (c Copies) Merged() Grant {
	g := c[0]
	for i := 1; i < len(c); i++ {
		g.Merge(&c[i])
	}
	return g
}
