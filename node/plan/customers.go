// Package plan knows which customer has which plan, and who is blocked. It does not know what a plan says: that is in the set of limits.
//
//	customers.go   who has what, and changes of it
//	collection.go  customers as peers and stores see them
package plan

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/items"
)

// Customers is every customer who ever had a plan or a block.
type Customers struct {
	Config
	changes atomic.Uint32 // see Changes
	changed atomic.Uint64 // segments, as a set

	table  items.Table[customer] // its lock guards what follows, too
	places map[who]uint32
	ids    map[string]uint16 // of plans, by name; for good
	names  []string          // of plans, by id
}

// Config is what the customers' table needs to know.
type Config struct {
	Now    func() time.Time // on which the nodes agree
	Local  func() int64     // nanoseconds that only go on while the node runs
	Quiet  time.Duration    // after a change every node has it
	Logger *slog.Logger
}

// Most is how many customers a node keeps, at some 200 bytes each. Of peers it takes a quarter more.
const Most = 1_000_000

// Since is the gossip.Version from which on nodes know who has which plan.
const Since = 2

const maxPlans = 1 << 12 // names that a process ever met

type customer struct {
	crdt.Customer
	changed int64 // by Local
	plan    uint16
	segment uint8
}

// who is a hash of a customer's name. It is made from the hash of the value alone, as limits may hold just that: of an API key, or of what is
// too long for a key.
type who [16]byte

func whoIs(key, value string) who {
	var w who
	if len(value) == 2*len(w) && strings.Trim(value, "0123456789abcdef") == "" {
		_, _ = hex.Decode(w[:], []byte(value)) // the digits were checked
		return w.of(key)
	}
	return hashed(key, value)
}

func hashed(key, value string) who {
	var room [crdt.MaxKey]byte
	sum := sha256.Sum256(append(room[:0], value...))
	return who(sum[:len(who{})]).of(key)
}

func (w who) of(key string) who {
	name := xxhash.Sum64String(strings.ToLower(key))
	for i := range 8 {
		w[i] ^= byte(name >> (8 * i))
	}
	return w
}

// New knows nobody.
func New(cfg Config) *Customers {
	return &Customers{Config: cfg, places: map[who]uint32{}, ids: map[string]uint16{"": 0}, names: []string{""}}
}

// Standing is what a limit needs to know of a customer.
type Standing struct {
	Plan    uint16 // its id; 0: none
	Blocked bool
}

// Changes is another number after each change. What was asked before holds until then.
func (c *Customers) Changes() uint32 { return c.changes.Load() }

// Invalidate makes everybody ask again: plans have other numbers now.
func (c *Customers) Invalidate() { c.changes.Add(1) }

// Of is how a customer stands, by the name of a key and the value that a limit counts by.
func (c *Customers) Of(key, value string) Standing {
	c.table.RLock()
	defer c.table.RUnlock()
	if e := c.find(key, value); e != nil {
		return Standing{e.plan, e.Blocked != ""}
	}
	return Standing{}
}

// find is nil for a customer of whom nothing is known. Caller holds the lock.
func (c *Customers) find(key, value string) *customer {
	if len(c.places) == 0 { // as on most nodes: a hash less
		return nil
	}
	return c.table.All[c.places[whoIs(key, value)]]
}

// Look is what is known of a customer.
func (c *Customers) Look(key, value string) crdt.Customer {
	c.table.RLock()
	defer c.table.RUnlock()
	if e := c.find(key, value); e != nil {
		return e.Customer
	}
	return crdt.Customer{Name: key + "=" + value}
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

// Set changes one customer: what change makes of the plan and the block. It answers what holds now.
func (c *Customers) Set(key, value string, change func(plan, blocked string) (string, string)) (crdt.Customer, error) {
	name := strings.ToLower(key) + "=" + value
	if key == "" || value == "" || len(name) > crdt.MaxCustomer {
		return crdt.Customer{}, api.Refuse("a customer is a key and its value, as in org=acme, of up to %d bytes", crdt.MaxCustomer)
	}
	c.table.Lock()
	defer c.table.Unlock()
	e := crdt.Customer{Name: name}
	known := c.find(key, value)
	if known != nil {
		e = known.Customer
	}
	plan, blocked := change(e.Plan, e.Blocked)
	if plan == e.Plan && blocked == e.Blocked {
		return e, nil
	}
	if known == nil && len(c.table.All) > Most {
		return e, &api.Refusal{Status: http.StatusInsufficientStorage, Detail: fmt.Sprintf("%d customers have a plan or a block, and no more are kept: give the plan that most customers have under limits, and name only the others", Most)}
	}
	e = e.Change(plan, blocked, crdt.StampAt(c.Now()))
	c.table.Touch(c.put(e))
	return e, nil
}

// put keeps a value, and tells where. Caller holds the lock.
func (c *Customers) put(in crdt.Customer) (place uint32) {
	key, value, _ := strings.Cut(in.Name, "=")
	w := whoIs(key, value)
	if place = c.places[w]; place == 0 {
		place = c.table.Add(new(customer))
		c.places[w] = place
		c.places[hashed(key, value)] = place // the same, unless the value looks like a hash itself
	}
	e := c.table.All[place]
	e.plan = c.id(in.Plan)
	in.Plan = c.names[e.plan] // one text for all who have it
	e.Customer, e.changed = in, c.Local()
	e.segment = segment(in.Name)
	c.changed.Or(1 << e.segment)
	c.changes.Add(1)
	return place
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

// Page is up to most customers from a place on who have something, and where to go on; 0: there are no more.
func (c *Customers) Page(from uint32, most int) (page []crdt.Customer, next uint32) {
	c.table.RLock()
	defer c.table.RUnlock()
	for place := max(1, from); int(place) < len(c.table.All); place++ {
		if e := c.table.All[place]; e.Plan != "" || e.Blocked != "" {
			if len(page) == most {
				return page, place
			}
			page = append(page, e.Customer)
		}
	}
	return page, 0
}
