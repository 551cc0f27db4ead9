// Package plan holds what operators have decided about customers: plans, blocks, overrides, top-ups and erasures. It does not know what a plan
// says: that is in the set of limits. The records and how they merge are in node/internal/ledger.
//
//	customers.go   the table of accounts
//	lookup.go      reading one account
//	list.go        counting and listing accounts
//	write.go       changing accounts
//	temporary.go   blocks and overrides with an expiry
//	networks.go    blocks of whole networks
//	grants.go      top-ups
//	grantlist.go   those of one bucket
//	expire.go      erasures, and what is forgotten in time
//	collection.go  all records, as peers and stores see them
//	legacy.go      plans and blocks, as older nodes see them
package plan

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/bitset"
	"github.com/openclaw/edge/node/internal/dropped"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/items"
)

// Customers is the accounts, grants and erasures that a node knows. It is safe for concurrent use.
type Customers struct {
	Config
	changes      atomic.Uint32 // see Changes
	changed      atomic.Uint64 // segments of Values, as a set
	recorded     atomic.Uint64 // segments of Records, as a set
	hasErased    atomic.Bool
	erasureCount atomic.Uint64 // tombstones that have arrived or changed
	newErasure   chan struct{}
	hasNetworks  atomic.Bool
	nextEnd      atomic.Uint64 // the earliest expiry in temporary, as a crdt.Stamp; 0: none
	lastEnd      atomic.Uint64 // the latest expiry that is marked as passed

	table     items.Table[customer] // its lock guards what follows, too. Its Touch is for Values
	places    map[ledger.Who]uint32
	former    map[uint32][]ledger.Who // by place: the identities of a renamed account, which still find it
	free      []uint32                // places to reuse
	live      int                     // accounts that have more than tombstones
	temporary expiries
	networks  []*networkIndex // one for each key with blocked networks
	grants    keyed[ledger.GrantName, grant]
	grantsOf  grantLists
	granted   map[grantedTo]crdt.Milli
	revoked   map[grantedTo]crdt.Milli
	keysOf    func(limit string) []string // see Purge
	erasures  keyed[ledger.Who, erasure]
	dirty     [itemKinds]bitset.Set // places of the records that peers have to hear of
	ids       map[string]uint16     // of plans, by name; for good
	names     []string              // of plans, by id

	most, mostGrants, mostTombstones int // smaller in tests
}

// Config is what the customers' table needs to know.
type Config struct {
	Now     func() time.Time // on which the nodes agree
	Local   func() int64     // nanoseconds that only go on while the node runs
	Quiet   time.Duration    // after a change every node has it
	Logger  *slog.Logger
	Dropped *dropped.Recorder

	// Steady moves the clock of strict limits up to a reading, and returns what it shows. It may be nil.
	Steady func(least crdt.Instant) crdt.Instant
	// OnlyHashed tells whether all limits with a key keep only the hashes of its values. It must not call Customers, and may be nil.
	OnlyHashed func(key string) bool
}

// How many records a node accepts from operators. From peers and stores it takes a quarter more.
const (
	Most           = 1_000_000 // customers with a plan, a block or an override, at some 250 bytes each
	MostGrants     = 2_000_000
	MostTombstones = 2_000_000 // removed and erased customers. Beyond that, the oldest are forgotten early
)

const maxPlans = 1 << 12 // names that a process ever met

// customer is an account in the table. A free place has no name.
type customer struct {
	crdt.Customer // see ledger.Account.Legacy; but Blocked is also set for a block with an expiry
	stamps        [2]struct{ at, replaces crdt.Stamp }
	overrides     *[]ledger.Override // nil for most
	changed       int64              // by Local
	terms         *terms             // nil for most
	plan          uint16
	segment       uint8
	literal       bool
	isHash        bool
}

// terms is the state of an account that has an expiry, or blocks a network. See Customers.Tick.
type terms struct {
	ledger.Terms            // of the block
	ended        bool       // the block no longer counts as set
	asOf         crdt.Stamp // nor do the overrides that had ended by then
	next         crdt.Stamp // the first expiry after asOf; 0: none
	index        int        // in Customers.temporary, while there is a next expiry
}

// legacy returns the customer as older nodes keep it.
func (e *customer) legacy() *crdt.Customer {
	if e.terms == nil {
		return &e.Customer
	}
	c := e.Customer
	c.Blocked = e.terms.Legacy(c.Blocked)
	return &c
}

// account returns the replicated record, which includes a block and overrides that have ended.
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

// asOf returns the time by which the entry's overrides count as ended.
func (e *customer) asOf() crdt.Stamp {
	if e.terms == nil {
		return 0
	}
	return e.terms.asOf
}

// New returns an empty table.
func New(cfg Config) *Customers {
	return &Customers{
		Config: cfg, newErasure: make(chan struct{}, 1), places: map[ledger.Who]uint32{}, granted: map[grantedTo]crdt.Milli{}, grantsOf: grantLists{},
		revoked: map[grantedTo]crdt.Milli{},
		former:  map[uint32][]ledger.Who{}, ids: map[string]uint16{"": 0}, names: []string{""}, most: Most, mostGrants: MostGrants, mostTombstones: MostTombstones,
	}
}

// put stores an account at its place, or at a new one if that is 0. Caller holds the lock.
func (c *Customers) put(place uint32, a *ledger.Account) uint32 {
	switch n := len(c.free); {
	case place != 0:
	case n > 0:
		place, c.free = c.free[n-1], c.free[:n-1]
	default:
		place = c.table.Add(new(customer))
	}
	e := c.table.All[place]
	if e.Name != a.Name && e.Name != "" {
		c.former[place] = c.identitiesAt(place)
	}
	if e.Name != a.Name || e.literal != a.Literal {
		for i, who := range identities(a.Name) {
			if i == 0 || a.Literal || c.places[who] == 0 { // see placeOf
				c.places[who] = place
			}
		}
	}
	c.release(e)
	*e = customer{Customer: a.Legacy(), changed: c.Local(), plan: c.id(a.Plan.Value), segment: segment(a.Name), literal: a.Literal, isHash: a.IsHash}
	for i, r := range [...]ledger.Register{a.Plan, a.Block} {
		e.stamps[i].at, e.stamps[i].replaces = r.At, r.Replaces
	}
	if e.plan != 0 {
		e.Plan = c.names[e.plan] // one text for all who have it
	}
	if overrides := a.Overrides; len(overrides) > 0 {
		e.overrides = &overrides
	}
	e.Blocked = a.Block.Value
	if a.Block.Terms != (ledger.Terms{}) || a.LastEnd() != 0 {
		e.terms = &terms{Terms: a.Block.Terms}
	}
	c.enter(e)
	c.noteAccount(e)
	return place
}

// enter adds an entry to the count of live accounts, and its block to the indexes. Caller holds the lock.
func (c *Customers) enter(e *customer) {
	if e.terms != nil {
		c.schedule(e)
		c.addNetwork(e)
	}
	c.pruneNetworks()
	if e.isSet() {
		c.live++
	}
}

// leave undoes enter. Caller holds the lock.
func (c *Customers) leave(e *customer) {
	if e.terms != nil {
		c.unschedule(e)
		c.removeNetwork(e)
	}
	if e.isSet() {
		c.live--
	}
}

// identities returns how a customer is found. The two are the same, unless the value looks like a hash itself.
func identities(name string) [2]ledger.Who {
	key, value, _ := strings.Cut(name, "=")
	return [2]ledger.Who{ledger.WhoIs(key, value), ledger.Hashed(key, value)}
}

// release is called before an entry is overwritten. Caller holds the lock.
func (c *Customers) release(e *customer) {
	c.leave(e)
	if e.Name != "" {
		c.noteAccount(e)
	}
}

func (c *Customers) noteAccount(e *customer) {
	c.changed.Or(1 << e.segment)
	c.note(e.segment)
}

// note follows every change of a record.
func (c *Customers) note(segment uint8) {
	c.recorded.Or(1 << segment)
	c.Invalidate()
}

// remove frees the place of an account. Caller holds the lock.
func (c *Customers) remove(place uint32) {
	e := c.table.All[place]
	for _, who := range c.identitiesAt(place) {
		if c.places[who] == place {
			delete(c.places, who)
		}
	}
	delete(c.former, place)
	c.release(e)
	c.pruneNetworks()
	*e, c.free = customer{}, append(c.free, place)
}

// ID is the number that a plan's name has in this process. 0: there have been too many names.
func (c *Customers) ID(plan string) uint16 {
	c.table.Lock()
	defer c.table.Unlock()
	return c.id(plan)
}

// id is ID. Caller holds the lock.
func (c *Customers) id(plan string) uint16 {
	id, met := c.ids[plan]
	if !met && len(c.names) < maxPlans {
		id = uint16(len(c.names))
		c.ids[plan], c.names = id, append(c.names, plan)
	}
	return id
}
