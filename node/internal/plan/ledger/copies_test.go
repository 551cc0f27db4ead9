package ledger

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/openclaw/edge/crdt"
)

func TestNoCopyInheritsFromAnErasedOne(t *testing.T) {
	const windows = 3 * maxCopies
	for erased := range uint32(windows - 1) {
		var c Copies
		random := rand.New(rand.NewPCG(uint64(erased), 0))
		for _, repeated := range []bool{false, true} {
			for _, i := range random.Perm(windows) {
				g := Grant{Amount: 5, Window: uint32(i), At: crdt.Stamp(i), Until: int64(i)}
				if g.Window <= erased {
					g.Amount, g.Revoked = 900, true
				}
				var changed bool
				if c, changed = c.Add(&g); changed && repeated || len(c) > maxCopies {
					t.Fatalf("changed: %v, %d copies", changed, len(c))
				}
			}
		}
		if g := c.Merged(); g.Window != 0 || g.Amount != 900 || !g.Revoked {
			t.Errorf("without an erasure: %+v", g)
		}
		c = slices.DeleteFunc(c, func(g Grant) bool { return g.At <= crdt.Stamp(erased) })
		if g := c.Merged(); g.Counts() != 5 || g.Window != max(erased, windows-maxCopies)+1 {
			t.Errorf("after an erasure in window %d: %+v", erased, g)
		}
	}
}
