package plan

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/request/key"
)

// An account that was created before its key was configured to be hashed has a secret, such as an
// API key, in its name. An erasure discards a plan or a block by its timestamp, but a name has
// none. Instead, the erasure replaces the secret in the name with its hash.

// dropSecret replaces the value in an account's name with its hash if the key is hashed, and
// reports whether the name changed.
func (c *Customers) dropSecret(a *ledger.Account) bool {
	was := a.Name
	if name, _, ok := strings.Cut(was, "="); ok && c.OnlyHashed != nil && c.OnlyHashed(name) {
		a.Name, a.Literal = ledger.HashedName(a), false
	}
	return a.Name != was
}

// dropStoredSecret applies dropSecret to the entry at a table index. If the secret looks like a
// hash, the table may have a second entry under the real hash, and the two are merged. Caller holds
// the lock.
func (c *Customers) dropStoredSecret(row uint32) bool {
	a := c.table.All[row].account()
	if !c.dropSecret(&a) {
		return false
	}
	if other := c.rows[identities(a.Name)[1]]; other != 0 && c.table.All[other].Name == a.Name {
		a.Merge(new(c.table.All[other].account()))
		c.remove(other)
	}
	c.put(row, &a)
	return true
}

// dropArrivingSecret applies dropSecret to an incoming copy of an account that is about to be
// merged. A secret that looks like a hash is replaced only if the stored entry has already been
// renamed from it. Otherwise the copy has to be stored under the secret first, so that copies in
// the legacy format find the same entry: they lack the flag Account.Literal, which says that a
// value only looks like a hash. Caller holds the lock.
func (c *Customers) dropArrivingSecret(in *ledger.Account) bool {
	hashed := ledger.Account{Name: in.Name, Literal: true}
	if e := c.at(identities(in.Name)[0]); e != nil && c.dropSecret(&hashed) && e.Name == hashed.Name {
		in.Name, in.Literal = hashed.Name, false
		return true
	}
	return !in.Literal && c.dropSecret(in)
}

// identitiesAt returns the index keys (see identities) of all names that the entry at a table index
// has had. Caller holds the lock.
func (c *Customers) identitiesAt(row uint32) []ledger.Who {
	all := c.former[row]
	for _, who := range identities(c.table.All[row].Name) {
		if !slices.Contains(all, who) {
			all = append(all, who)
		}
	}
	return all
}

// isHash reports whether a normalized value of the named key is certainly a hash, rather than a
// plain value that looks like one.
func (c *Customers) isHash(name, value string) bool {
	return key.IsHash(value) && c.OnlyHashed != nil && c.OnlyHashed(name)
}

// rowOf returns the row of a customer's account, or 0. An account whose value looks like a hash may
// be a plain value, so it is also indexed under the hash of that value. If the value is known to be
// a real hash, that second index key belongs to a different customer, so rowOf ignores it. Caller
// holds the lock.
func (c *Customers) rowOf(who ledger.Who) uint32 {
	row := c.rows[who]
	if row != 0 && c.table.All[row].isHash && c.isAlias(row, who) {
		return 0
	}
	return row
}

// rowToMerge is like rowOf, but stricter, because merging an incoming copy into the wrong account
// could not be undone. An entry from the legacy format does not say whether its value is a real
// hash or only looks like one. A copy with a different name therefore matches through the hash of
// that value (see isAlias) only if the value is known not to be a hash. Caller holds the lock.
func (c *Customers) rowToMerge(who ledger.Who, name string) uint32 {
	row := c.rows[who]
	if row != 0 && c.table.All[row].Name != name && !c.table.All[row].literal && c.isAlias(row, who) {
		return 0
	}
	return row
}

// isAlias reports whether the parameter who matches the entry at a table index only through the
// entry's second index key, which is the hash of a value that itself looks like a hash. Caller
// holds the lock.
func (c *Customers) isAlias(row uint32, who ledger.Who) bool {
	name, value, _ := strings.Cut(c.table.All[row].Name, "=")
	return ledger.WhoIs(name, value) != who && !slices.Contains(c.former[row], who)
}
