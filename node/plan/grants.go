package plan

import (
	"fmt"
	"net/http"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/dropped"
	"github.com/openclaw/edge/node/internal/ledger"
)

type grant struct {
	ledger.Grant
	changed int64 // by Local
	segment uint8
}

// grantedTo is what grants are added up by.
type grantedTo struct {
	limit, key string
	window     uint32
}

// maxGranted bounds a sum of grants. One node accepts up to crdt.MaxCapacity, but each side of a partition may.
const maxGranted = 16 * crdt.MaxCapacity

// Granted returns the sum of the grants for a bucket in one window.
func (c *Customers) Granted(limit, key string, window uint32) crdt.Milli {
	c.table.RLock()
	defer c.table.RUnlock()
	return min(max(0, c.granted[grantedTo{limit, key, window}]), maxGranted)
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
	if g := c.grants.get(name); g != nil {
		return g.Grant, true
	}
	return ledger.Grant{}, false
}

// WriteGrant stores a new or a revoked grant. It stamps a new one.
func (c *Customers) WriteGrant(g *ledger.Grant) error {
	now := crdt.StampAt(c.Now())
	c.table.Lock()
	defer c.table.Unlock()
	if c.grants.get(g.GrantName) == nil {
		if len(c.grants.places) >= c.mostGrants {
			return &api.Refusal{Status: http.StatusInsufficientStorage, Detail: fmt.Sprintf("the maximum of %d top-ups has been reached; wait until some expire, or give frequent buyers an override instead", c.mostGrants)}
		}
		g.At = max(now, c.erasedAt(g.Owners...)+1)
	}
	if item, changed := c.mergeGrant(g); changed {
		c.touch(item)
	}
	return nil
}

// mergeGrant returns the grant's item, if it has changed. Caller holds the lock.
func (c *Customers) mergeGrant(in *ledger.Grant) (item uint32, changed bool) {
	if in.At <= c.erasedAt(in.Owners...) {
		c.recorded.Or(1 << segment(in.Key)) // a store may have it: replace that copy
		return 0, false
	}
	g := c.grants.get(in.GrantName)
	if g != nil && g.At <= c.erasedAt(g.Owners...) { // Purge has not come by yet
		c.removeGrant(g)
		g = nil
	}
	switch {
	case g != nil:
		c.count(g, -1)
		changed = g.Merge(in)
		if c.count(g, 1); !changed {
			return 0, false
		}
	case len(c.grants.places) >= c.mostGrants+c.mostGrants/4:
		c.Dropped.Record(dropped.GrantNoMemory, "limit", in.Limit)
		return 0, false
	default:
		g = &grant{Grant: *in, segment: segment(in.Key)}
		c.grants.add(g.GrantName, g)
		c.count(g, 1)
	}
	g.changed = c.Local()
	c.note(g.segment)
	return itemOf(grantItem, c.grants.places[g.GrantName]), true
}

// count adds a grant to its sum, or takes it out.
func (c *Customers) count(g *grant, sign crdt.Milli) {
	to := grantedTo{g.Limit, g.Key, g.Window}
	if c.granted[to] += sign * g.Counts(); c.granted[to] == 0 {
		delete(c.granted, to)
	}
}

func (c *Customers) removeGrant(g *grant) {
	c.count(g, -1)
	c.grants.remove(g.GrantName)
	c.note(g.segment)
}
