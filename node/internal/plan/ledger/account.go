// Package ledger defines the replicated records of operators' changes to customers: accounts,
// grants and erasures. Merging them is commutative, associative and idempotent. The package has no
// clock, lock or I/O.
//
//	account.go  a customer's plan, block and overrides
//	grant.go    top-ups, and erasures
//	copies.go   top-ups that share a name
//	wire.go     their format
//	legacy.go   reading the format with one register per customer
package ledger

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/wire"
)

// TombstoneTTL is how long the removal of a value, and an erasure, are remembered. They are kept for
// longer while a node that may return can lack them; see package membership.
const TombstoneTTL = 35 * 24 * time.Hour

// Register is a last-writer-wins value. An empty Value with a timestamp in At is a tombstone, which
// records a removal.
type Register struct {
	Value    string
	At       crdt.Stamp // 0: never written
	Replaces crdt.Stamp // the At of the previous value that the writer had seen
	Terms               // set only for a block
}

// Terms says how long a block lasts, and whom it covers. The zero value is a permanent block of one
// customer.
type Terms struct {
	Until   crdt.Stamp // when the block ends; 0: never
	Network bool       // the customer's value is a network, and the block covers all addresses in it
}

// Ended reports whether the block has expired. An expired block is treated as a tombstone, but its
// record is not modified, so that merging never depends on a clock.
func (t Terms) Ended(now crdt.Stamp) bool { return t.Until != 0 && t.Until <= now }

// compare orders registers by stamp, and breaks ties by their other fields. A write ranks above the
// copy of itself in the legacy format, which has the same stamp but has lost its Terms.
func (r Register) compare(o Register) int {
	return cmp.Or(cmp.Compare(r.At, o.At), strings.Compare(r.Value, o.Value), cmp.Compare(r.Until, o.Until),
		cmp.Compare(wire.Bit(r.Network), wire.Bit(o.Network)), cmp.Compare(r.Replaces, o.Replaces))
}

// Overrules reports whether r wins against a different value o that the writer of r had not seen,
// which means that the two writes were concurrent.
func (r Register) Overrules(o Register) bool {
	isLegacyCopy := r.At == o.At && o.Value == r.legacyNote(r.Value)
	return r.compare(o) > 0 && r.Replaces < o.At && r.Value != o.Value && !isLegacyCopy
}

// Override is a last-writer-wins register with one customer's capacity and refill rate for one
// limit. If a field is zero, the plan's value applies. An Override without a capacity and a rate is
// a tombstone.
type Override struct {
	Limit    string
	Capacity crdt.Milli
	Rate     crdt.Rate
	At       crdt.Stamp
	Special  Special    // if set, it is used instead of Capacity, which is then 0
	Until    crdt.Stamp // when the override expires; 0: never
}

// Special is a capacity that Override.Capacity cannot express.
type Special uint8

// The special capacities.
const (
	Zero Special = iota + 1
	Unlimited
)

// IsSet reports whether o is not a tombstone.
func (o Override) IsSet() bool { return o.Capacity > 0 || o.Special != 0 || o.Rate != crdt.Rate{} }

// Ended reports whether the override has expired. Like an expired block, it is then treated as a
// tombstone, but its record is not modified.
func (o Override) Ended(now crdt.Stamp) bool { return o.Until != 0 && o.Until <= now }

// AsOf returns the override as it applies at a time: a tombstone, if it has ended by then.
func (o Override) AsOf(now crdt.Stamp) Override {
	if o.Ended(now) {
		return Override{Limit: o.Limit, At: o.At}
	}
	return o
}

// replaces reports whether o wins against old in a merge. Stored data may have a tombstone in place
// of an override with an expiry, with the same stamp. In such a tie the override wins.
func (o Override) replaces(old Override) bool {
	order := cmp.Or(cmp.Compare(o.At, old.At), cmp.Compare(o.Until, old.Until), cmp.Compare(o.Capacity, old.Capacity), cmp.Compare(o.Special, old.Special))
	if order != 0 {
		return order > 0
	}
	return o.Rate != old.Rate && (o.Rate.Above(old.Rate) || old.Rate == crdt.Rate{})
}

// Account holds a customer's plan, block and overrides, each in a last-writer-wins register. Each
// is merged on its own, so writes to different ones never conflict.
type Account struct {
	Name        string // a key name and its value, such as org=acme
	Plan, Block Register
	Overrides   []Override // sorted by limit; never modified in place, because copies of an Account share the slice
	// Literal means that the value in Name only looks like a hash: the key was not hashed when the
	// account was created.
	Literal bool
	// IsHash means that the value in Name is known to be a hash. A stored account may have neither
	// IsHash nor Literal.
	IsHash bool
}

// IsSet reports whether the account has a plan, a block or an override, and not only tombstones.
func (a *Account) IsSet() bool {
	return a.Plan.Value != "" || a.Block.Value != "" || slices.ContainsFunc(a.Overrides, Override.IsSet)
}

// Changed returns the stamp of the latest write to the account, or 0 if there was none.
func (a *Account) Changed() crdt.Stamp {
	at := max(a.Plan.At, a.Block.At)
	for _, o := range a.Overrides {
		at = max(at, o.At)
	}
	return at
}

// Override returns the register for a limit, which is zero if it was never written.
func (a *Account) Override(limit string) Override {
	if i, found := a.find(limit); found {
		return a.Overrides[i]
	}
	return Override{}
}

// EndOverrides replaces the overrides that have ended with tombstones. The result is for reading,
// and must not be merged.
func (a *Account) EndOverrides(now crdt.Stamp) {
	if !slices.ContainsFunc(a.Overrides, func(o Override) bool { return o.Ended(now) }) {
		return
	}
	a.Overrides = slices.Clone(a.Overrides)
	for i, o := range a.Overrides {
		a.Overrides[i] = o.AsOf(now)
	}
}

// LastEnd returns the latest expiry among the block and the overrides, or 0 if none of them has one.
func (a *Account) LastEnd() crdt.Stamp {
	last := a.Block.Until
	for _, o := range a.Overrides {
		last = max(last, o.Until)
	}
	return last
}

func (a *Account) find(limit string) (int, bool) {
	return slices.BinarySearchFunc(a.Overrides, limit, func(o Override, limit string) int { return strings.Compare(o.Limit, limit) })
}

// Merge merges o, another copy of the same account, into a, and reports whether a changed.
func (a *Account) Merge(o *Account) (changed bool) {
	if a.Name == "" || o.Name != a.Name && compareNames(o.Name, a.Name) < 0 {
		a.Name = o.Name
		a.Literal = false
		a.IsHash = false
		changed = true
	}
	addsFlag := o.Literal && !a.Literal || o.IsHash && !a.IsHash
	if o.Name == a.Name && addsFlag {
		a.Literal = a.Literal || o.Literal
		a.IsHash = a.IsHash || o.IsHash
		changed = true
	}
	if o.Plan.compare(a.Plan) > 0 {
		a.Plan, changed = o.Plan, true
	}
	if o.Block.compare(a.Block) > 0 {
		a.Block, changed = o.Block, true
	}
	shared := true
	for _, theirs := range o.Overrides {
		i, found := a.find(theirs.Limit)
		if found && !theirs.replaces(a.Overrides[i]) {
			continue
		}
		if shared {
			a.Overrides = slices.Clone(a.Overrides)
			shared = false
			changed = true
		}
		if found {
			a.Overrides[i] = theirs
		} else {
			a.Overrides = slices.Insert(a.Overrides, i, theirs)
		}
	}
	return changed
}

// compareNames orders two names of the same customer. A name with the plain value sorts before a
// name with its hash.
func compareNames(a, b string) int {
	_, valueA, _ := strings.Cut(a, "=")
	_, valueB, _ := strings.Cut(b, "=")
	switch hashA := isHash(valueA); {
	case hashA == isHash(valueB):
		return strings.Compare(a, b)
	case hashA:
		return 1
	}
	return -1
}

// Drop resets the registers for which drop returns true, as if they had never been written. It
// reports whether it reset any.
func (a *Account) Drop(drop func(at crdt.Stamp, isSet bool) bool) (changed bool) {
	for _, r := range []*Register{&a.Plan, &a.Block} {
		if r.At != 0 && drop(r.At, r.Value != "") {
			*r, changed = Register{}, true
		}
	}
	if dropped := func(o Override) bool { return drop(o.At, o.IsSet()) }; slices.ContainsFunc(a.Overrides, dropped) {
		a.Overrides, changed = slices.DeleteFunc(slices.Clone(a.Overrides), dropped), true
	}
	return changed
}

// DropTombstones removes the tombstones with stamps no later than the parameter until, and the
// block and overrides that had expired by then. It reports whether it removed any.
func (a *Account) DropTombstones(until crdt.Stamp) (changed bool) {
	if a.Block.Ended(until) && a.Block.At <= until {
		a.Block, changed = Register{}, true
	}
	if ended := func(o Override) bool { return o.Ended(until) && o.At <= until }; slices.ContainsFunc(a.Overrides, ended) {
		a.Overrides, changed = slices.DeleteFunc(slices.Clone(a.Overrides), ended), true
	}
	return a.Drop(func(at crdt.Stamp, isSet bool) bool { return !isSet && at <= until }) || changed
}

// Update is a write to some registers of one customer. A nil field leaves its register unchanged,
// and an empty value removes it.
type Update struct {
	Key, Value  string
	Plan, Block *string
	Terms       Terms      // used only if Block is not empty
	Overrides   []Override // Account.Write sets their stamps
	Literal     bool       // see Account.Literal

	// Seen, unless it is 0, is the time up to which the writer knows the other nodes' writes. A block
	// or an override with an expiry is then dated at that time, so that it loses to later ones.
	Seen crdt.Stamp
	// KeepsBlock means that Block repeats the existing block in place of a shorter one. It is dated
	// as that would be.
	KeepsBlock bool
}

// Write returns an Account with only the registers that u writes, for the caller to merge into a.
// Their stamps are later than now and than every stamp in a, so the write wins against everything
// in a, even if it repeats the current value. With Update.Seen, a stamp need only be later than
// that and the register's own.
func (a *Account) Write(u *Update, now crdt.Stamp) Account {
	w, last := Account{Name: a.Name, Literal: a.Literal, IsHash: a.IsHash}, max(now, a.Changed())
	if u.Plan != nil {
		last = nextStamp(last, false)
		w.Plan = Register{Value: *u.Plan, At: last, Replaces: a.Plan.At}
	}
	if u.Block != nil {
		last = nextStamp(last, true)
		w.Block = Register{Value: *u.Block, At: last, Replaces: a.Block.At}
		if *u.Block != "" {
			w.Block.Terms = u.Terms
		}
		if u.Seen != 0 && (w.Block.Until != 0 || u.KeepsBlock) {
			w.Block.At = nextStamp(max(u.Seen, a.Block.At), true)
		}
	}
	for _, o := range u.Overrides {
		o.At = last + 1
		if u.Seen != 0 && o.Until != 0 {
			o.At = max(u.Seen, a.Override(o.Limit).At) + 1
		}
		w.Overrides = append(w.Overrides, o)
	}
	slices.SortFunc(w.Overrides, func(a, b Override) int { return strings.Compare(a.Limit, b.Limit) })
	return w
}

// Who identifies a customer without revealing its value. It is derived from the key's name and the
// hash of the value, because limits may store only the hash, as they do for API keys and for values
// that are too long for a bucket key.
type Who [16]byte

// Tag returns the short form of w that buckets record; see crdt.Owner.
func (w Who) Tag() uint64 { return binary.BigEndian.Uint64(w[:]) >> (64 - crdt.OwnerTagBits) }

// WhoIs returns the identity of the customer key=value. A value that looks like a hash is taken to
// be the hash of the real value.
func WhoIs(key, value string) Who {
	if !isHash(value) {
		return Hashed(key, value)
	}
	var w Who
	_, _ = hex.Decode(w[:], []byte(value)) // the digits were checked
	return w.of(key)
}

// Hashed returns the identity of the customer key=value. Unlike WhoIs, it hashes the value even if
// it looks like a hash.
func Hashed(key, value string) Who {
	var room [crdt.MaxKey]byte
	sum := sha256.Sum256(append(room[:0], value...))
	return Who(sum[:len(Who{})]).of(key)
}

// HashedName returns an account's name with the hash in the place of its value, unless that is a
// hash already.
func HashedName(a *Account) string {
	key, value, _ := strings.Cut(a.Name, "=")
	if isHash(value) && !a.Literal {
		return a.Name
	}
	sum := sha256.Sum256([]byte(value))
	return key + "=" + hex.EncodeToString(sum[:len(Who{})])
}

func isHash(value string) bool {
	return len(value) == 2*len(Who{}) && strings.Trim(value, "0123456789abcdef") == ""
}

func (w Who) of(key string) Who {
	var room [crdt.MaxName]byte
	lower := append(room[:0], key...)
	for i, c := range lower {
		if 'A' <= c && c <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	name := xxhash.Sum64(lower)
	for i := range 8 {
		w[i] ^= byte(name >> (8 * i))
	}
	return w
}
