// Package plan stores operators' settings for customers: plans, blocks, overrides, top-ups and
// erasures. It knows only the names of plans. Their capacities and rates are defined in the set of
// limits. Package node/internal/plan/ledger defines the records and how they merge.
//
//	customers.go   the table of accounts
//	lookup.go      reading one account
//	list.go        counting and listing accounts
//	write.go       changing accounts
//	expiry.go      blocks and overrides with an expiry
//	networks.go    blocks of addresses and networks
//	grants.go      top-ups
//	grantlist.go   listing the top-ups of one bucket
//	erase.go       erasures, and the expiry of tombstones and top-ups
//	collection.go  all records, as peers and stores see them
//	legacy.go      reading plans and blocks in the legacy format
package plan

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/replica/items"
	"github.com/openclaw/edge/node/internal/support/bitset"
)

// Customers holds the accounts, grants (top-ups) and erasures that a node knows. It is safe for
// concurrent use.
type Customers struct {
	Config
	changes      atomic.Uint32 // see Changes
	recorded     atomic.Uint64 // bit set of the changed segments of Records
	hasErased    atomic.Bool
	erasureCount atomic.Uint64 // counts the tombstones that have arrived or changed
	newErasure   chan struct{}
	hasNetworks  atomic.Bool
	nextEnd      atomic.Uint64 // the earliest expiry in the heap Customers.temporary, as a crdt.Stamp; 0: none
	lastEnd      atomic.Uint64 // the latest expiry that has been processed, as a crdt.Stamp; 0: none

	lengths atomic.Pointer[[]keyLengths] // see BlockedLengths

	table     items.Table[customer] // its lock also guards the fields below
	rows      map[ledger.Who]uint32
	former    map[uint32][]ledger.Who // by row of table: the earlier identities of a renamed account, which still find it
	free      []uint32                // unused indexes in table, for reuse
	live      int                     // the number of accounts with a plan, a block or an override
	temporary expiries
	networks  networks
	grants    keyed[ledger.GrantName, grant]
	grantsOf  grantLists
	granted   map[grantedTo]crdt.Milli
	revoked   map[grantedTo]crdt.Milli
	keysOf    func(limit string) []string                                   // see Purge
	isRename  func(g *ledger.Grant, part int, erasedIn ledger.Sources) bool // see SetRenames
	erasures  keyed[ledger.Who, erasure]
	byTag     map[uint64]*erasure   // the erasures, by ledger.Who.Tag
	dirty     [itemKinds]bitset.Set // for each kind of record, the table indexes of the changes to send to peers
	ids       map[string]uint16     // plan IDs by name; entries are never removed
	names     []string              // plan names by ID

	most, mostGrants, mostTombstones int // Most, MostGrants and MostTombstones; tests lower them
}

// Config holds the dependencies and settings of Customers.
type Config struct {
	Now     func() time.Time // returns the wall-clock time on which the nodes agree
	Local   func() int64     // returns a monotonic time in nanoseconds, which advances only while the node runs
	Quiet   time.Duration    // the time after which a change is expected to have reached every node
	Logger  *slog.Logger
	Dropped *dropped.Recorder

	// Steady advances the clock of strict limits to at least the given reading, and returns the
	// clock's current reading. It may be nil.
	Steady func(least crdt.Instant) crdt.Instant
	// OnlyHashed reports whether all limits that use the named key store only the hashes of its
	// values. It must not call Customers, and may be nil.
	OnlyHashed func(key string) bool
	// Acknowledged returns the time up to which every node that may return has the tombstones. Later
	// ones do not expire. It must not call Customers, and may be nil.
	Acknowledged func() crdt.Stamp
}

// These constants limit how many records a node accepts from operators. From peers and stores, it
// accepts 25% more customers and grants, and twice as many tombstones.
const (
	Most           = 1_000_000 // customers with a plan, a block or an override, at some 250 bytes each
	MostGrants     = 2_000_000
	MostTombstones = 2_000_000 // removed and erased customers. Beyond that, the oldest are forgotten early
)

const maxPlans = 1 << 12 // the maximum number of distinct plan names in the lifetime of a process

// customer is an account's entry in the table. An unused entry has an empty Name.
type customer struct {
	Name, Plan string
	Blocked    string // also set if the block has expired
	stamps     [2]struct{ at, replaces crdt.Stamp }
	overrides  *[]ledger.Override // nil for most accounts
	changed    int64              // the time of the last change, from Config.Local
	terms      *terms             // nil for most accounts
	plan       uint16
	segment    uint8
	literal    bool
	isHash     bool
}

// terms is the additional state of an account that has an expiry, or blocks a network. See
// Customers.Tick.
type terms struct {
	ledger.Terms            // of the block
	ended        bool       // the block has expired
	asOf         crdt.Stamp // overrides that expire at or before this time count as expired
	next         crdt.Stamp // the first expiry after asOf; 0: none
	index        int        // the index in the heap Customers.temporary; valid while next is not 0
}

// account returns the entry as the record that is replicated. That record still includes a block or
// overrides that have expired.
func (e *customer) account() ledger.Account {
	a := ledger.Account{
		Name:    e.Name,
		Literal: e.literal,
		IsHash:  e.isHash,
		Plan:    ledger.Register{Value: e.Plan, At: e.stamps[0].at, Replaces: e.stamps[0].replaces},
		Block:   ledger.Register{Value: e.Blocked, At: e.stamps[1].at, Replaces: e.stamps[1].replaces},
	}
	if e.terms != nil {
		a.Block.Terms = e.terms.Terms
	}
	if e.overrides != nil {
		a.Overrides = *e.overrides
	}
	return a
}

func (e *customer) isSet() bool { return e.Plan != "" || e.hasBlock() || e.hasOverride() }

func (e *customer) hasBlock() bool { return e.Blocked != "" && (e.terms == nil || !e.terms.ended) }

func (e *customer) hasOverride() bool {
	return e.overrides != nil && slices.ContainsFunc(*e.overrides, func(o ledger.Override) bool { return o.AsOf(e.asOf()).IsSet() })
}

func (e *customer) hasEndedOverride() bool {
	return e.terms != nil && e.overrides != nil && slices.ContainsFunc(*e.overrides, func(o ledger.Override) bool { return o.Ended(e.terms.asOf) })
}

// asOf returns the time against which the expiries of the entry's overrides are compared.
func (e *customer) asOf() crdt.Stamp {
	if e.terms == nil {
		return 0
	}
	return e.terms.asOf
}

// New returns an empty table.
func New(cfg Config) *Customers {
	return &Customers{
		Config: cfg, newErasure: make(chan struct{}, 1), rows: map[ledger.Who]uint32{}, byTag: map[uint64]*erasure{},
		granted: map[grantedTo]crdt.Milli{}, grantsOf: grantLists{},
		revoked: map[grantedTo]crdt.Milli{},
		former:  map[uint32][]ledger.Who{}, ids: map[string]uint16{"": 0}, names: []string{""},
		most: Most, mostGrants: MostGrants, mostTombstones: MostTombstones,
	}
}

// put stores an account in the given row of the table, or in a new row if that is 0. It returns the
// row. Caller holds the lock.
func (c *Customers) put(row uint32, a *ledger.Account) uint32 {
	switch n := len(c.free); {
	case row != 0:
	case n > 0:
		row, c.free = c.free[n-1], c.free[:n-1]
	default:
		row = c.table.Add(new(customer))
	}
	e := c.table.All[row]
	if e.Name != a.Name && e.Name != "" {
		c.former[row] = c.identitiesAt(row)
	}
	if e.Name != a.Name || e.literal != a.Literal {
		for i, who := range identities(a.Name) {
			if i == 0 || a.Literal || c.rows[who] == 0 { // do not displace another customer's account; see rowOf
				c.rows[who] = row
			}
		}
	}
	c.release(e)
	*e = customer{
		Name: a.Name, Plan: a.Plan.Value, Blocked: a.Block.Value,
		changed: c.Local(), plan: c.id(a.Plan.Value), segment: segment(a.Name), literal: a.Literal, isHash: a.IsHash,
	}
	for i, r := range [...]ledger.Register{a.Plan, a.Block} {
		e.stamps[i].at, e.stamps[i].replaces = r.At, r.Replaces
	}
	if e.plan != 0 {
		e.Plan = c.names[e.plan] // share one string among all customers with this plan
	}
	if overrides := a.Overrides; len(overrides) > 0 {
		e.overrides = &overrides
	}
	if a.Block.Terms != (ledger.Terms{}) || a.LastEnd() != 0 {
		e.terms = &terms{Terms: a.Block.Terms}
	}
	c.enter(e)
	c.note(e.segment)
	return row
}

// enter adds an entry to the count of live accounts, and its block to the indexes. Caller holds the
// lock.
func (c *Customers) enter(e *customer) {
	if e.terms != nil {
		c.schedule(e)
	}
	c.networks.add(e)
	c.publishNetworks()
	if e.isSet() {
		c.live++
	}
}

// leave undoes enter. Caller holds the lock.
func (c *Customers) leave(e *customer) {
	if e.terms != nil {
		c.unschedule(e)
	}
	c.networks.remove(e)
	if e.isSet() {
		c.live--
	}
}

// identities returns the two identities under which the customer with this name is indexed. They
// differ only if the value looks like a hash: the first then treats it as a hash, and the second as
// a plain value.
func identities(name string) [2]ledger.Who {
	key, value, _ := strings.Cut(name, "=")
	return [2]ledger.Who{ledger.WhoIs(key, value), ledger.Hashed(key, value)}
}

// release removes an entry from the counts and indexes before it is overwritten, and marks its
// segment as changed. Caller holds the lock.
func (c *Customers) release(e *customer) {
	c.leave(e)
	if e.Name != "" {
		c.note(e.segment)
	}
}

// note marks a snapshot segment of Records as changed, and invalidates cached lookups. It must be
// called after every change of a record.
func (c *Customers) note(segment uint8) {
	c.recorded.Or(1 << segment)
	c.Invalidate()
}

// remove deletes the account at an index of the table, and frees the index for reuse. Caller holds
// the lock.
func (c *Customers) remove(row uint32) {
	e := c.table.All[row]
	for _, who := range c.identitiesAt(row) {
		if c.rows[who] == row {
			delete(c.rows, who)
		}
	}
	delete(c.former, row)
	c.release(e)
	c.publishNetworks()
	*e, c.free = customer{}, append(c.free, row)
}

// ID returns the number that identifies a plan name in this process, and assigns one if necessary.
// It returns 0 if the process has seen too many names.
func (c *Customers) ID(plan string) uint16 {
	c.table.Lock()
	defer c.table.Unlock()
	return c.id(plan)
}

// id implements ID. Caller holds the lock.
func (c *Customers) id(plan string) uint16 {
	id, met := c.ids[plan]
	if !met && len(c.names) < maxPlans {
		id = uint16(len(c.names))
		c.ids[plan], c.names = id, append(c.names, plan)
	}
	return id
}
