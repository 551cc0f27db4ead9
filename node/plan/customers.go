// Package plan holds what operators have decided about customers: plans, blocks, overrides, top-ups and erasures. It does not know what a plan
// says: that is in the set of limits. The records and how they merge are in node/internal/ledger.
//
//	customers.go   accounts, and writes to them
//	grants.go      top-ups
//	expire.go      erasures, and what is forgotten in time
//	collection.go  all records, as peers and stores see them
//	legacy.go      plans and blocks, as older nodes see them
package plan

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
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

	table    items.Table[customer] // its lock guards what follows, too. Its Touch is for Values
	places   map[ledger.Who]uint32
	free     []uint32 // places to reuse
	live     int      // accounts that have more than tombstones
	grants   keyed[ledger.GrantName, grant]
	granted  map[grantedTo]crdt.Milli
	erasures keyed[ledger.Who, erasure]
	dirty    map[uint32]struct{} // items of Records that peers have to hear of
	ids      map[string]uint16   // of plans, by name; for good
	names    []string            // of plans, by id

	most, mostGrants, mostTombstones int // smaller in tests
}

// Config is what the customers' table needs to know.
type Config struct {
	Now     func() time.Time // on which the nodes agree
	Local   func() int64     // nanoseconds that only go on while the node runs
	Quiet   time.Duration    // after a change every node has it
	Logger  *slog.Logger
	Dropped *dropped.Recorder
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
	crdt.Customer // see ledger.Account.Legacy
	stamps        [2]struct{ at, replaces crdt.Stamp }
	overrides     *[]ledger.Override // nil for most
	changed       int64              // by Local
	plan          uint16
	segment       uint8
}

func (e *customer) account() ledger.Account {
	a := ledger.Account{
		Name:  e.Name,
		Plan:  ledger.Register{Value: e.Plan, At: e.stamps[0].at, Replaces: e.stamps[0].replaces},
		Block: ledger.Register{Value: e.Blocked, At: e.stamps[1].at, Replaces: e.stamps[1].replaces},
	}
	if e.overrides != nil {
		a.Overrides = *e.overrides
	}
	return a
}

func (e *customer) isSet() bool { return e.Plan != "" || e.Blocked != "" || e.hasOverride() }

func (e *customer) hasOverride() bool {
	return e.overrides != nil && slices.ContainsFunc(*e.overrides, ledger.Override.IsSet)
}

// New returns an empty table.
func New(cfg Config) *Customers {
	return &Customers{
		Config: cfg, newErasure: make(chan struct{}, 1), places: map[ledger.Who]uint32{}, granted: map[grantedTo]crdt.Milli{},
		ids: map[string]uint16{"": 0}, names: []string{""}, most: Most, mostGrants: MostGrants, mostTombstones: MostTombstones,
	}
}

// Standing is what a limit needs to know of a customer.
type Standing struct {
	Plan    uint16 // its id; 0: none
	Blocked bool
	Flags   Flags
}

// Flags says what else there is to look up.
type Flags uint8

// The flags.
const (
	HasPlan Flags = 1 << iota // even if it has no numbers for a given limit
	HasOverride
	HasGrant // set by the limit, as grants belong to buckets
	WasErased
)

// Changes is another number after each change. What was asked before holds until then. It is 0 until there is a record.
func (c *Customers) Changes() uint32 { return c.changes.Load() }

// Invalidate makes everybody ask again: plans have other numbers now.
func (c *Customers) Invalidate() {
	if c.changes.Add(1) == 0 {
		c.changes.Add(1)
	}
}

// Of is how a customer stands, by the name of a key and the value that a limit counts by.
func (c *Customers) Of(key, value string) (s Standing) {
	who := ledger.WhoIs(key, value)
	c.table.RLock()
	defer c.table.RUnlock()
	if c.erasures.get(who) != nil {
		s.Flags |= WasErased
	}
	if e := c.at(who); e != nil {
		if s.Plan, s.Blocked = e.plan, e.Blocked != ""; e.Plan != "" {
			s.Flags |= HasPlan
		}
		if e.hasOverride() {
			s.Flags |= HasOverride
		}
	}
	return s
}

// at is nil for a customer of whom nothing is known. Caller holds the lock.
func (c *Customers) at(who ledger.Who) *customer {
	if place := c.places[who]; place != 0 {
		return c.table.All[place]
	}
	return nil
}

// Look returns a customer's plan and block.
func (c *Customers) Look(key, value string) crdt.Customer {
	a := c.Account(key, value)
	return a.Legacy()
}

// Account returns all that is known of a customer.
func (c *Customers) Account(key, value string) ledger.Account {
	who := ledger.WhoIs(key, value)
	c.table.RLock()
	defer c.table.RUnlock()
	if e := c.at(who); e != nil {
		return e.account()
	}
	return ledger.Account{Name: key + "=" + value}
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

// Set changes one customer: what change makes of the plan and the block. It answers what holds now. It writes only the values that change,
// and neither waits for the disk nor forgives usage on a downgrade, as the node's API does.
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

// Write applies updates in order, and calls written with the registers that each has set. If the table has no room for all of them, it applies
// none. The names must have passed CheckName.
func (c *Customers) Write(updates []ledger.Update, written func(*ledger.Account)) error {
	if err := c.checkRoom(updates); err != nil {
		return err
	}
	c.reserve(len(updates))
	now := crdt.StampAt(c.Now())
	for i := range updates {
		w := c.write(&updates[i], now)
		written(&w)
	}
	return nil
}

// reserve sizes the index for a write that is much larger than the table, so that it is not rehashed again and again. Copying a larger index
// would block takes for too long.
func (c *Customers) reserve(more int) {
	c.table.RLock()
	held := len(c.places)
	c.table.RUnlock()
	if more <= 100*(1+held) {
		return
	}
	places := make(map[ledger.Who]uint32, held+more)
	c.table.Lock()
	defer c.table.Unlock()
	maps.Copy(places, c.places)
	c.places = places
}

// checkRoom counts the customers that updates would add. Those that they remove make room only for the next write.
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
		return &api.Refusal{Status: http.StatusInsufficientStorage, Detail: fmt.Sprintf("at most %d customers can have a plan, a block or an override, and there is room for %d more; "+
			"make the most common plan the default under limits, and assign plans only to the other customers", c.most, max(0, room))}
	}
	return nil
}

func (c *Customers) write(u *ledger.Update, now crdt.Stamp) ledger.Account {
	who := ledger.WhoIs(u.Key, u.Value)
	c.table.Lock()
	defer c.table.Unlock()
	a := ledger.Account{Name: strings.ToLower(u.Key) + "=" + u.Value}
	if e := c.at(who); e != nil {
		a = e.account()
	}
	w := a.Write(u, max(now, c.erasedAt(who)))
	a.Merge(&w)
	c.touchAccount(c.put(c.places[who], &a))
	return w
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
	if e.Name != a.Name {
		for _, who := range identities(a.Name) {
			c.places[who] = place
		}
	}
	c.release(e)
	*e = customer{Customer: a.Legacy(), changed: c.Local(), plan: c.id(a.Plan.Value), segment: segment(a.Name)}
	for i, r := range [...]ledger.Register{a.Plan, a.Block} {
		e.stamps[i].at, e.stamps[i].replaces = r.At, r.Replaces
	}
	if e.plan != 0 {
		e.Plan = c.names[e.plan] // one text for all who have it
	}
	if overrides := a.Overrides; len(overrides) > 0 {
		e.overrides = &overrides
	}
	if e.isSet() {
		c.live++
	}
	c.noteAccount(e)
	return place
}

// identities returns how a customer is found. The two are the same, unless the value looks like a hash itself.
func identities(name string) [2]ledger.Who {
	key, value, _ := strings.Cut(name, "=")
	return [2]ledger.Who{ledger.WhoIs(key, value), ledger.Hashed(key, value)}
}

// release is called before an entry is overwritten. Caller holds the lock.
func (c *Customers) release(e *customer) {
	if e.isSet() {
		c.live--
	}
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
	for _, who := range identities(e.Name) {
		if c.places[who] == place {
			delete(c.places, who)
		}
	}
	c.release(e)
	*e, c.free = customer{}, append(c.free, place)
}

// Len is how many records a node has.
type Len struct{ Customers, Grants, Tombstones int }

// Len returns the numbers that Most, MostGrants and MostTombstones bound.
func (c *Customers) Len() Len {
	c.table.RLock()
	defer c.table.RUnlock()
	return Len{c.live, len(c.grants.places), c.tombstones()}
}

func (c *Customers) tombstones() int {
	return max(0, len(c.table.All)-1) - len(c.free) - c.live + len(c.erasures.places)
}

// PerPlan counts the customers of each plan.
func (c *Customers) PerPlan() map[string]int {
	counts := map[string]int{}
	c.table.Walk(func(_ uint32, e *customer) {
		if e.Plan != "" {
			counts[e.Plan]++
		}
	})
	return counts
}

// Page is up to most customers from a place on who have a plan or a block, and where to go on; 0: there are no more.
func (c *Customers) Page(from uint32, most int) (page []crdt.Customer, next uint32) {
	accounts, next := c.Select(from, most, func(a *ledger.Account) bool { return a.Plan.Value != "" || a.Block.Value != "" })
	for i := range accounts {
		page = append(page, accounts[i].Legacy())
	}
	return page, next
}

// Select is Page for the accounts that have more than tombstones and for which keep is true. keep must not call c.
func (c *Customers) Select(from uint32, most int, keep func(*ledger.Account) bool) (page []ledger.Account, next uint32) {
	var a ledger.Account
	next = c.walk(from, func() int { return len(c.table.All) }, false, func(place uint32) bool {
		e := c.table.All[place]
		if a = e.account(); !e.isSet() || !keep(&a) {
			return true
		}
		if len(page) == most {
			return false
		}
		page = append(page, a)
		return true
	})
	return page, next
}

// walk visits the places from one on, a few at a time under the lock, which is exclusive if it writes. It returns the place for which visit
// returned false, or 0.
func (c *Customers) walk(from uint32, end func() int, writes bool, visit func(place uint32) bool) uint32 {
	const atOnce = 256
	lock := c.table.RLocker()
	if writes {
		lock = &c.table
	}
	lock.Lock()
	defer lock.Unlock()
	for place := max(1, from); int(place) < end(); place++ {
		if !visit(place) {
			return place
		}
		if place%atOnce == 0 {
			lock.Unlock()
			lock.Lock() //nolint:staticcheck // lets takes in
		}
	}
	return 0
}
