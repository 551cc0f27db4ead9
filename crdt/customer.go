package crdt

import (
	"cmp"
	"strings"

	"github.com/openclaw/edge/crdt/wire"
)

// Bounds of a Customer, in bytes.
const (
	MaxCustomer = MaxName + 1 + MaxKey // length of Customer.Name, such as org=acme
	MaxBlocked  = 200                  // length of Customer.Blocked
)

// Customer records a customer's plan and whether the customer is blocked. It is replicated as one
// last-writer-wins value. A customer with neither a plan nor a block is kept too, because otherwise
// a node that has missed the change would bring the old plan back.
type Customer struct {
	Name     string // a key name and its value, such as org=acme
	Plan     string // "" if the customer has no plan
	Blocked  string // the reason for the block; "" if the customer is not blocked
	At       Stamp  // when this value was written
	Replaces Stamp  // the At of the value that this one replaced; 0 if there was none
}

// Change returns a copy of c with a new plan and block reason, written at now. The result always
// wins over c, even if c was written by a node whose clock was ahead.
func (c Customer) Change(plan, blocked string, now Stamp) Customer {
	c.Plan, c.Blocked = plan, blocked
	c.Replaces = c.At
	c.At = max(now, c.At+1)
	return c
}

// Holds reports whether c wins over o, another value of the same customer. The later value wins.
// Ties are broken by comparing the other fields, so that all nodes agree.
func (c *Customer) Holds(o *Customer) bool {
	return cmp.Or(cmp.Compare(c.At, o.At), strings.Compare(c.Plan, o.Plan), strings.Compare(c.Blocked, o.Blocked), cmp.Compare(c.Replaces, o.Replaces)) > 0
}

// Overrules reports whether c wins over o although c was written without knowledge of o. That
// happens when a customer is changed concurrently, for example on both sides of a partition.
func (c *Customer) Overrules(o *Customer) bool { return c.Holds(o) && c.Replaces < o.At }

// A batch of customers, which is only read from stores:
//
//	┌────────┬─ entries, to the end ──────────────────────┐
//	│ format │ array of 5                                 │
//	│ uint 6 │  name  plan  blocked  at  replaces         │
//	└────────┴────────────────────────────────────────────┘
const customersFormat = 6

// EachCustomer calls the callback for every customer in a batch. It stops at the first invalid
// entry and returns an error.
func EachCustomer(batch []byte, each func(Customer)) error {
	var r wire.Unpacker[string, Writer]
	r.Open(batch, customersFormat)
	for r.More() {
		r.Tuple(5)
		c := Customer{
			Name: string(r.String(3, MaxCustomer)), Plan: string(r.String(0, MaxName)), Blocked: string(r.String(0, MaxBlocked)),
			At: Stamp(r.Uint(1<<64 - 1)), Replaces: Stamp(r.Uint(1<<64 - 1)),
		}
		if key, value, ok := strings.Cut(c.Name, "="); !ok || key == "" || value == "" || c.At <= c.Replaces {
			r.Fail("invalid customer")
		}
		if r.Err() == nil {
			each(c)
		}
	}
	return r.BatchErr("customers")
}
