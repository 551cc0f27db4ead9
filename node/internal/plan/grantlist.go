package plan

import "github.com/openclaw/edge/node/internal/plan/ledger"

// grantLists maps each limit and key to the head of a linked list of its grants, so that listing
// one bucket's grants does not scan all grants.
type grantLists map[[2]string]*grant

func (l grantLists) add(name ledger.GrantName, g *grant) {
	bucket := [2]string{name.Limit, name.Key}
	if g.next = l[bucket]; g.next != nil {
		g.next.prev = g
	}
	l[bucket] = g
}

func (l grantLists) remove(g *grant) {
	if g.next != nil {
		g.next.prev = g.prev
	}
	bucket := [2]string{g.Limit, g.Key}
	switch {
	case g.prev != nil:
		g.prev.next = g.next
	case g.next != nil:
		l[bucket] = g.next
	default:
		delete(l, bucket)
	}
}

// GrantsOf returns the grants of a bucket in all windows, in no order.
func (c *Customers) GrantsOf(limit, key string) (all []ledger.Grant) {
	c.table.RLock()
	defer c.table.RUnlock()
	for g := c.grantsOf[[2]string{limit, key}]; g != nil; g = g.next {
		if copies := c.unerased(g); len(copies) > 0 {
			all = append(all, copies.Merged())
		}
	}
	return all
}
