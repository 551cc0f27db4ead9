package plan

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

type erasure struct {
	ledger.Erasure
	changed int64 // the time of the last change, from Config.Local
}

func (e *erasure) segment() uint8 { return e.Who[len(e.Who)-1] % Segments }

// Erase discards the accounts of a customer, who may be known under several values, and returns the
// tombstones. The tombstones cover everything up to the given stamp, or up to the accounts' latest
// write if that is later. The customer's top-ups are discarded by the next Purge.
func (c *Customers) Erase(key string, values []string, at crdt.Stamp, clock crdt.Readings) (all []ledger.Erasure) {
	return Erase(c, key, values, ledger.Erasure{At: at, Clock: clock})
}

// Erase is like Customers.Erase, but copies the tombstones from a template, and fills in their
// fields Who and Steady.
func Erase(c *Customers, key string, values []string, template ledger.Erasure) (all []ledger.Erasure) {
	at := template.At
	c.table.Lock()
	defer c.table.Unlock()
	var whos []ledger.Who
	add := func(who ledger.Who) {
		if !slices.Contains(whos, who) {
			whos = append(whos, who)
		}
	}
	for _, value := range values {
		if !c.isHash(key, value) {
			add(ledger.Hashed(key, value))
		}
		who := ledger.WhoIs(key, value)
		add(who)
		if e := c.at(who); e != nil {
			a := e.account()
			at = max(at, a.Changed())
			named := identities(a.Name)
			add(named[0])
			if !a.IsHash {
				add(named[1])
			}
		}
	}
	for _, who := range whos {
		e := ledger.Erasure{Who: who, At: max(at, c.erasedAt(who)), Clock: template.Clock, Steady: c.steady(0), Sources: template.Sources}
		if item, changed := c.mergeErasure(&e); changed {
			c.touch(item)
		}
		all = append(all, e)
	}
	return all
}

// steady calls Config.Steady, or returns 0 without one.
func (c *Customers) steady(least crdt.Instant) crdt.Instant {
	if c.Steady == nil {
		return 0
	}
	return c.Steady(least)
}

// mergeErasure merges a tombstone and drops the account data that it covers. If the tombstone
// changed, it returns its item ID and true. Caller holds the lock.
func (c *Customers) mergeErasure(in *ledger.Erasure) (item uint32, changed bool) {
	e := c.erasures.get(in.Who)
	switch {
	case e != nil && !e.Merge(in):
		return 0, false
	case e == nil && c.refusesTombstone():
		return 0, false
	case e == nil:
		e = &erasure{Erasure: *in}
		c.erasures.add(in.Who, e)
		c.byTag[in.Who.Tag()] = e
	}
	e.changed = c.Local()
	// If the strict clock stayed behind either date of the tombstone, new usage would look erased.
	c.steady(max(e.Steady, e.Clock[crdt.Quorum]))
	if row := c.rowOf(in.Who); row != 0 {
		c.dropStoredSecret(row)
		if a := c.table.All[row].account(); a.Drop(func(at crdt.Stamp, _ bool) bool { return at <= e.At }) {
			c.shrink(row, &a)
		}
	}
	c.hasErased.Store(true)
	c.erasureCount.Add(1)
	c.note(e.segment())
	c.RequestPurge()
	return itemOf(erasureItem, c.erasures.rows[in.Who]), true
}

// RequestPurge signals NewErasure if c holds any erasure tombstone.
func (c *Customers) RequestPurge() {
	if !c.HasErased() {
		return
	}
	select {
	case c.newErasure <- struct{}{}:
	default:
	}
}

// refusesTombstone reports whether a new tombstone must be dropped because the table has twice the
// maximum, and records the drop. This bounds memory between two calls of Expire.
func (c *Customers) refusesTombstone() bool {
	full := c.tombstones() >= 2*c.mostTombstones
	if full {
		c.Dropped.Record(dropped.TombstoneNoMemory)
	}
	return full
}

// shrink stores an account from which a plan, a block or overrides have been dropped. If nothing is
// left, it removes the account from the table. Caller holds the lock.
func (c *Customers) shrink(row uint32, a *ledger.Account) {
	if a.Changed() == 0 {
		c.remove(row)
	} else {
		c.put(row, a)
	}
}

// HasErased reports whether c holds the tombstone of any erased customer.
func (c *Customers) HasErased() bool { return c.hasErased.Load() }

// ErasureCount grows whenever a tombstone arrives.
func (c *Customers) ErasureCount() uint64 { return c.erasureCount.Load() }

// NewErasure returns a channel that receives a value after a tombstone has arrived, and after
// RequestPurge.
func (c *Customers) NewErasure() <-chan struct{} { return c.newErasure }

// Erasure returns a customer's tombstone. Its At is 0 if there is none.
func (c *Customers) Erasure(key, value string) ledger.Erasure {
	who := ledger.WhoIs(key, value)
	c.table.RLock()
	defer c.table.RUnlock()
	if e := c.erasures.get(who); e != nil {
		return e.Erasure
	}
	return ledger.Erasure{}
}

// ErasureByTag is Customers.Erasure for a ledger.Who.Tag.
func (c *Customers) ErasureByTag(tag uint64) ledger.Erasure {
	c.table.RLock()
	defer c.table.RUnlock()
	if e := c.byTag[tag]; e != nil {
		return e.Erasure
	}
	return ledger.Erasure{}
}

// erasedAt returns the stamp of the latest erasure of any of these customers, or 0. Caller holds
// the lock.
func (c *Customers) erasedAt(whos ...ledger.Who) (at crdt.Stamp) {
	for _, who := range whos {
		if e := c.erasures.get(who); e != nil {
			at = max(at, e.At)
		}
	}
	return at
}

// appendErasures appends the tombstones of these customers, which are valid while the caller holds
// the lock.
func (c *Customers) appendErasures(records []ledger.Record, whos ...ledger.Who) []ledger.Record {
	for _, who := range whos {
		if e := c.erasures.get(who); e != nil {
			records = append(records, &e.Erasure)
		}
	}
	return records
}

// Purge discards the grants of erased customers. keysOf returns the names of a limit's keys, which
// may have changed since a grant was made. c retains keysOf to check grants that arrive later.
// keysOf must not call c.
func (c *Customers) Purge(keysOf func(limit string) []string) {
	c.table.Lock()
	c.keysOf = keysOf
	c.table.Unlock()
	c.removeGrants(func(g *grant) bool {
		if g.apart == nil {
			return g.At <= c.grantErasedAt(&g.Grant)
		}
		left := c.unerased(g)
		if len(left) > 0 && len(left) < len(*g.apart) {
			c.setCopies(g, left)
		}
		return len(left) == 0
	})
}

// SetRenames sets the function that decides whether an erasure under the present name of a key part
// covers a grant that was made under another name. Without it, every such erasure does. isRename
// must not call c.
func (c *Customers) SetRenames(isRename func(g *ledger.Grant, part int, erasedIn ledger.Sources) bool) {
	c.table.Lock()
	defer c.table.Unlock()
	c.isRename = isRename
}

// Owners returns the customers that a bucket's key consists of, given the names of its limit's keys.
func Owners(keys []string, key string) (all []ledger.Who) {
	for i, value := range api.Values(key, len(keys)) {
		all = append(all, ledger.WhoIs(keys[i], value))
	}
	return all
}

func (c *Customers) removeGrants(remove func(*grant) bool) {
	c.walk(1, c.grants.len, true, func(row uint32) bool {
		if g := c.grants.at(row); g != nil && remove(g) {
			c.removeGrant(g)
		}
		return true
	})
}

// Expire removes old tombstones and expired grants. An expired grant is kept while inUse returns
// true for it, because a config change may have made its limit's window longer. inUse must not call c.
func (c *Customers) Expire(inUse func(limit string, window uint32) bool) {
	now := c.Now()
	c.removeGrants(func(g *grant) bool { return g.Until < now.Unix() && !inUse(g.Limit, g.Window) })
	c.dropTombstones(c.expiredBy(now))
	excess := c.Len().Tombstones - c.mostTombstones
	if excess <= 0 {
		return
	}
	var stamps []crdt.Stamp
	c.table.Walk(func(_ uint32, e *customer) {
		if e.Name != "" && !e.isSet() {
			a := e.account()
			stamps = append(stamps, max(a.Changed(), a.LastEnd()))
		}
	})
	c.walk(1, c.erasures.len, false, func(row uint32) bool {
		if e := c.erasures.at(row); e != nil {
			stamps = append(stamps, e.At)
		}
		return true
	})
	slices.Sort(stamps)
	if excess <= len(stamps) {
		for range c.dropTombstones(stamps[excess-1]) {
			c.Dropped.Record(dropped.TombstoneNoMemory)
		}
	}
}

// expiredBy returns the stamp up to which tombstones have expired at a time.
func (c *Customers) expiredBy(now time.Time) crdt.Stamp {
	until := crdt.StampAt(now.Add(-ledger.TombstoneTTL))
	if c.Acknowledged != nil {
		until = min(until, c.Acknowledged())
	}
	return until
}

// dropTombstones removes the tombstones up to and including the given stamp, and returns how many
// entries that freed.
func (c *Customers) dropTombstones(until crdt.Stamp) (freed int) {
	c.walk(1, func() int { return len(c.table.All) }, true, func(row uint32) bool {
		before, until := len(c.free), until
		if e := c.table.All[row]; e.terms != nil && e.terms.next != 0 {
			until = min(until, e.terms.next-1) // the cutoff can be in the future, so keep a value that has not expired yet
		}
		if a := c.table.All[row].account(); a.DropTombstones(until) {
			c.shrink(row, &a)
		}
		freed += len(c.free) - before
		return true
	})
	c.walk(1, c.erasures.len, true, func(row uint32) bool {
		if e := c.erasures.at(row); e != nil && e.At <= until {
			c.erasures.remove(e.Who)
			delete(c.byTag, e.Who.Tag())
			c.hasErased.Store(len(c.erasures.rows) > 0)
			c.note(e.segment())
			freed++
		}
		return true
	})
	return freed
}
