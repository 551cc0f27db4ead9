package plan

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

type grant struct {
	ledger.Grant                // the effective top-up, merged from all copies
	apart        *ledger.Copies // the individual copies; nil if there is only one
	changed      int64          // the time of the last change, from Config.Local
	prev, next   *grant         // see grantLists
	segment      uint8
}

// copies returns the versions of a top-up that were written at different times (see ledger.Copies),
// in a new slice. g may be nil.
func (g *grant) copies() ledger.Copies {
	switch {
	case g == nil:
		return nil
	case g.apart == nil:
		return ledger.Copies{g.Grant}
	}
	return slices.Clone(*g.apart)
}

// grantedTo identifies a bucket in one window. Grants, the records of top-ups, are summed per
// grantedTo.
type grantedTo struct {
	limit, key string
	window     uint32
}

// maxGranted caps the sum of a bucket's grants. A node accepts top-ups only up to crdt.MaxCapacity,
// but the sum can be higher after each side of a partition has accepted that much.
const maxGranted = 16 * crdt.MaxCapacity

// Granted returns the sum of the grants for a bucket in one window.
func (c *Customers) Granted(limit, key string, window uint32) crdt.Milli {
	c.table.RLock()
	defer c.table.RUnlock()
	return min(max(0, c.granted[grantedTo{limit, key, window}]), maxGranted)
}

// Revoked is like Granted, but sums the revoked grants.
func Revoked(c *Customers, limit, key string, window uint32) crdt.Milli {
	c.table.RLock()
	defer c.table.RUnlock()
	return min(max(0, c.revoked[grantedTo{limit, key, window}]), maxGranted)
}

// EachGranted calls visit for each bucket that has grants, and releases the lock after every 256.
// visit must not call c.
func (c *Customers) EachGranted(visit func(limit, key string, window uint32)) {
	c.table.RLock()
	defer c.table.RUnlock()
	visited := 0
	for to, sum := range c.granted {
		if sum > 0 {
			visit(to.limit, to.key, to.window)
		}
		visited++
		if visited%256 == 0 {
			c.table.RUnlock()
			c.table.RLock() //nolint:staticcheck // the lock was released so that waiting takes can run
		}
	}
}

// GrantedKeys returns the keys that have grants for a limit in one window.
func (c *Customers) GrantedKeys(limit string, window uint32) (keys []string) {
	c.table.RLock()
	defer c.table.RUnlock()
	for to := range c.granted {
		if to.limit == limit && to.window == window {
			keys = append(keys, to.key)
		}
	}
	return keys
}

// Grant returns a grant, if it is known.
func (c *Customers) Grant(name ledger.GrantName) (ledger.Grant, bool) {
	c.table.RLock()
	defer c.table.RUnlock()
	if copies := c.unerased(c.grants.get(name)); len(copies) > 0 {
		return copies.Merged(), true
	}
	return ledger.Grant{}, false
}

// GrantBatch encodes a grant (a top-up) as a batch of Records. It returns nil if the grant is
// unknown.
func (c *Customers) GrantBatch(name ledger.GrantName) []byte {
	c.table.RLock()
	defer c.table.RUnlock()
	var p ledger.Packer
	if g := c.grants.get(name); g != nil {
		p.AddAll(c.appendGrant(nil, g), 0)
	}
	return p.Take(nil)
}

// appendGrant appends the erasure tombstones of the customers in a grant's key, followed by the
// grant's copies (see ledger.Copies). In this order, the receiver discards an erased copy before it
// merges a later one, even if it runs a release that does not store copies separately. The records
// are valid while the caller holds the lock.
func (c *Customers) appendGrant(records []ledger.Record, g *grant) []ledger.Record {
	records = c.appendErasures(records, g.Owners...)
	if g.apart == nil {
		return append(records, &g.Grant)
	}
	for i := range *g.apart {
		records = append(records, &(*g.apart)[i])
	}
	return records
}

// WriteGrant stores a new grant and sets its stamp. If g.Revoked is set, it instead revokes an
// existing grant, which Grant must have returned.
func (c *Customers) WriteGrant(g *ledger.Grant) error {
	now := crdt.StampAt(c.Now())
	c.table.Lock()
	defer c.table.Unlock()
	copies, err := c.copiesToWrite(g, now)
	for i := range copies {
		if item, changed := c.mergeGrant(&copies[i]); changed {
			c.touch(item)
		}
	}
	return err
}

// StageGrant returns the batch of Records that has the effect of WriteGrant, and changes nothing.
func (c *Customers) StageGrant(g *ledger.Grant) ([]byte, error) {
	now := crdt.StampAt(c.Now())
	c.table.RLock()
	defer c.table.RUnlock()
	written, err := c.copiesToWrite(g, now)
	if len(written) == 0 {
		return nil, err
	}
	copies := c.unerased(c.grants.get(g.GrantName))
	for i := range written {
		copies, _ = copies.Add(&written[i])
	}
	var p ledger.Packer
	p.AddAll(c.appendGrant(nil, &grant{Grant: copies.Merged(), apart: &copies}), 0)
	return p.Take(nil), nil
}

// copiesToWrite returns the copies that WriteGrant has to merge to store or revoke g. Caller holds
// the lock.
func (c *Customers) copiesToWrite(g *ledger.Grant, now crdt.Stamp) (ledger.Copies, error) {
	known := c.grants.get(g.GrantName)
	if g.Revoked {
		copies := c.unerased(known)
		for i := range copies {
			copies[i].Revoked = true
		}
		return copies, nil
	}
	if known == nil && len(c.grants.rows) >= c.mostGrants {
		return nil, &api.Refusal{Status: http.StatusInsufficientStorage, Detail: fmt.Sprintf(
			"the maximum of %d top-ups has been reached; wait until some expire, or give frequent buyers an override instead", c.mostGrants)}
	}
	g.At = max(now, c.grantErasedAt(g)+1)
	return ledger.Copies{*g}, nil
}

// grantErasedAt returns the latest erasure of any customer in a grant's key. If the limit's key was
// renamed since, as from org to team, it checks the customers under both names. Caller holds the lock.
func (c *Customers) grantErasedAt(g *ledger.Grant) crdt.Stamp {
	at := c.erasedAt(g.Owners...)
	if c.keysOf == nil || !c.HasErased() {
		return at
	}
	for part, who := range Owners(c.keysOf(g.Limit), g.Key) {
		if e := c.erasures.get(who); e != nil && (c.isRename == nil || c.isRename(g, part, e.Sources)) {
			at = max(at, e.At)
		}
	}
	return at
}

// unerased returns the copies of g that no erasure covers. g can still have erased copies if Purge
// has not run yet. g may be nil. Caller holds the lock.
func (c *Customers) unerased(g *grant) ledger.Copies {
	return slices.DeleteFunc(g.copies(), func(g ledger.Grant) bool { return g.At <= c.grantErasedAt(&g) })
}

// mergeGrant merges a copy of a grant. If the grant changed, it returns its item ID and true.
// Caller holds the lock.
func (c *Customers) mergeGrant(in *ledger.Grant) (item uint32, changed bool) {
	if in.At <= c.grantErasedAt(in) {
		c.recorded.Or(1 << segment(in.Key)) // a store may still hold the erased grant, so save the segment again
		return 0, false
	}
	g := c.grants.get(in.GrantName)
	copies, changed := c.unerased(g).Add(in)
	switch {
	case !changed:
		return 0, false
	case g == nil && len(c.grants.rows) >= c.mostGrants+c.mostGrants/4:
		c.Dropped.Record(dropped.GrantNoMemory, "limit", in.Limit)
		return 0, false
	case g == nil:
		g = &grant{segment: segment(in.Key)}
		c.grants.add(in.GrantName, g)
		c.grantsOf.add(in.GrantName, g)
	}
	c.setCopies(g, copies)
	return itemOf(grantItem, c.grants.rows[g.GrantName]), true
}

// setCopies replaces the copies of a grant. There must be at least one. Caller holds the lock.
func (c *Customers) setCopies(g *grant, copies ledger.Copies) {
	c.count(g, -1)
	g.Grant = copies.Merged()
	g.apart = nil
	g.changed = c.Local()
	if len(copies) > 1 {
		g.apart = new(copies)
	}
	c.count(g, 1)
	c.note(g.segment)
}

// count adds a grant to its bucket's granted or revoked sum if sign is 1, and subtracts it if sign
// is -1.
func (c *Customers) count(g *grant, sign crdt.Milli) {
	to := grantedTo{g.Limit, g.Key, g.Window}
	if c.granted[to] += sign * g.Counts(); c.granted[to] == 0 {
		delete(c.granted, to)
	}
	if c.revoked[to] += sign * (g.Amount - g.Counts()); c.revoked[to] == 0 {
		delete(c.revoked, to)
	}
}

func (c *Customers) removeGrant(g *grant) {
	c.count(g, -1)
	c.grants.remove(g.GrantName)
	c.grantsOf.remove(g)
	c.note(g.segment)
}
