package plan

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/internal/ledger"
)

// An account from before its key was hashed has the secret in its name. A name has no stamp, so an erasure cannot discard it, and replaces it
// with the hash instead.

// dropSecret names an account by its hash if the key is hashed, and tells whether that changed it.
func (c *Customers) dropSecret(a *ledger.Account) bool {
	was := a.Name
	if name, _, ok := strings.Cut(was, "="); ok && c.OnlyHashed != nil && c.OnlyHashed(name) {
		a.Name, a.Literal = ledger.HashedName(a), false
	}
	return a.Name != was
}

// dropStoredSecret is dropSecret for an entry. If the secret looks like a hash, the table may have a second entry under the real hash, which is
// merged. Caller holds the lock.
func (c *Customers) dropStoredSecret(place uint32) bool {
	a := c.table.All[place].account()
	if !c.dropSecret(&a) {
		return false
	}
	if other := c.places[identities(a.Name)[1]]; other != 0 && c.table.All[other].Name == a.Name {
		a.Merge(new(c.table.All[other].account()))
		c.remove(other)
	}
	c.put(place, &a)
	return true
}

// dropArrivingSecret is dropSecret for a copy that is about to be merged. A secret that looks like a hash is dropped only if it has named the
// entry before. Otherwise it has to be stored first, so that its copies in the legacy format, which lacks Literal, find the same entry.
// Caller holds the lock.
func (c *Customers) dropArrivingSecret(in *ledger.Account) bool {
	hashed := ledger.Account{Name: in.Name, Literal: true}
	if e := c.at(identities(in.Name)[0]); e != nil && c.dropSecret(&hashed) && e.Name == hashed.Name {
		in.Name, in.Literal = hashed.Name, false
		return true
	}
	return !in.Literal && c.dropSecret(in)
}

// identitiesAt returns the identities of all names that an entry has had. Caller holds the lock.
func (c *Customers) identitiesAt(place uint32) []ledger.Who {
	all := c.former[place]
	for _, who := range identities(c.table.All[place].Name) {
		if !slices.Contains(all, who) {
			all = append(all, who)
		}
	}
	return all
}

// isHash reports whether a value that the limits count by is certainly a hash.
func (c *Customers) isHash(name, value string) bool {
	return key.IsHash(value) && c.OnlyHashed != nil && c.OnlyHashed(name)
}

// placeOf returns the place of a customer's account, or 0. The index also has each account under the hash of its value. If that value is
// certainly a hash already, this is the identity of another customer. Caller holds the lock.
func (c *Customers) placeOf(who ledger.Who) uint32 {
	place := c.places[who]
	if place != 0 && c.table.All[place].isHash && c.isAlias(place, who) {
		return 0
	}
	return place
}

// placeToMerge is placeOf for an arriving copy. An entry from the legacy format may yet turn out to be named by a hash, and a merge could not be
// undone. So it takes no copy with another name, unless its own is known to be a secret. Caller holds the lock.
func (c *Customers) placeToMerge(who ledger.Who, name string) uint32 {
	place := c.places[who]
	if place != 0 && c.table.All[place].Name != name && !c.table.All[place].literal && c.isAlias(place, who) {
		return 0
	}
	return place
}

// isAlias reports whether an identity finds an entry only as the hash of a value that looks like a hash. Caller holds the lock.
func (c *Customers) isAlias(place uint32, who ledger.Who) bool {
	name, value, _ := strings.Cut(c.table.All[place].Name, "=")
	return ledger.WhoIs(name, value) != who && !slices.Contains(c.former[place], who)
}
