package plan

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// Set passes a customer's current plan and block to the function change, stores the values that the
// function returns, and returns the updated customer. It writes only the values that differ. Unlike
// the node's API, it neither waits for the disk nor forgives usage on a downgrade.
func (c *Customers) Set(key, value string, change func(plan, blocked string) (string, string)) (crdt.Customer, error) {
	was, u := c.Look(key, value), ledger.Update{Key: key, Value: value}
	plan, blocked := change(was.Plan, was.Blocked)
	if plan != was.Plan {
		u.Plan = &plan
	}
	if blocked != was.Blocked {
		u.Block = &blocked
	}
	err := CheckName(key, value)
	if err == nil && (u.Plan != nil || u.Block != nil) {
		err = c.Write([]ledger.Update{u}, func(*ledger.Account) {})
	}
	return c.Look(key, value), err
}

// CheckName rejects a customer that cannot be stored.
func CheckName(key, value string) error {
	if key == "" || value == "" || len(key)+1+len(value) > crdt.MaxCustomer {
		return api.Refuse("a customer must be KEY=VALUE, as in org=acme, and at most %d bytes long", crdt.MaxCustomer)
	}
	return nil
}

// Write applies updates in order. For each, it passes the callback an account that holds only the
// values that the update has set. If the table has no room for all updates, it applies none. The
// names must have passed CheckName. The callback must not keep its argument.
func (c *Customers) Write(updates []ledger.Update, written func(*ledger.Account)) error {
	if err := c.checkRoom(updates); err != nil {
		return err
	}
	c.reserve(len(updates))
	now := crdt.StampAt(c.Now())
	accounts := make([]ledger.Account, 0, min(len(updates), writeBatch))
	for batch := range slices.Chunk(updates, writeBatch) {
		accounts = c.write(accounts[:0], batch, now)
		for i := range accounts {
			written(&accounts[i])
		}
	}
	return nil
}

// writeBatch is how many updates are applied per acquisition of the lock. It bounds how long
// decisions are blocked.
const writeBatch = 32

// reserve grows the index in advance of a write that is much larger than the table, so that the
// index is not rehashed repeatedly. It leaves a larger index alone, because copying that would
// block takes for too long.
func (c *Customers) reserve(more int) {
	c.table.RLock()
	held := len(c.rows)
	c.table.RUnlock()
	if more <= 100*(1+held) {
		return
	}
	rows := make(map[ledger.Who]uint32, held+more)
	c.table.Lock()
	defer c.table.Unlock()
	maps.Copy(rows, c.rows)
	c.rows = rows
}

// checkRoom returns an error if updates would add more customers than the table has room for.
// Customers that the same updates remove do not count as free room until the next write.
func (c *Customers) checkRoom(updates []ledger.Update) error {
	room := c.most - c.Len().Customers
	if len(updates) <= room {
		return nil
	}
	added := map[ledger.Who]bool{}
	for i := range updates {
		u := &updates[i]
		known := c.Account(u.Key, u.Value)
		if w := known.Write(u, 0); w.IsSet() && !known.IsSet() {
			added[ledger.WhoIs(u.Key, u.Value)] = true
		}
	}
	if len(added) > max(0, room) {
		return &api.Refusal{Status: http.StatusInsufficientStorage,
			Detail: fmt.Sprintf("at most %d customers can have a plan, a block or an override, and there is room for %d more; "+
				"make the most common plan the default under limits, and assign plans only to the other customers", c.most, max(0, room))}
	}
	return nil
}

// write applies up to writeBatch updates. For each, it appends an account that holds only the
// values that the update has set.
func (c *Customers) write(written []ledger.Account, updates []ledger.Update, now crdt.Stamp) []ledger.Account {
	var whos [writeBatch]ledger.Who
	for i := range updates {
		whos[i] = ledger.WhoIs(updates[i].Key, updates[i].Value)
	}
	c.table.Lock()
	defer c.table.Unlock()
	// Prefetch. Each lookup in a large index is a cache miss, and the misses overlap only in a
	// short loop.
	for _, who := range whos[:len(updates)] {
		_ = c.rows[who]
	}
	for i := range updates {
		u := &updates[i]
		a := ledger.Account{Name: strings.ToLower(u.Key) + "=" + u.Value, Literal: u.Literal}
		if e := c.at(whos[i]); e != nil {
			a = e.account()
		} else {
			a.IsHash = c.isHash(u.Key, u.Value)
		}
		erasedAt := c.erasedAt(whos[i])
		if u.Seen != 0 {
			u.Seen = max(u.Seen, erasedAt)
		}
		w := a.Write(u, max(now, erasedAt))
		a.Merge(&w)
		c.touch(itemOf(accountItem, c.put(c.rowOf(whos[i]), &a)))
		written = append(written, w)
	}
	return written
}
