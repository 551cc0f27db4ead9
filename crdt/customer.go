package crdt

import (
	"cmp"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
)

// Bounds of a Customer, in bytes.
const (
	MaxCustomer = MaxName + 1 + MaxKey // org=acme
	MaxBlocked  = 200
)

// Customer is the plan of a customer, or that it is blocked. All of it is one value, and of two values the later one counts. A customer
// without either is kept as well. Otherwise the old plan would come back from a node that has not heard of the change.
type Customer struct {
	Name     string // of a key and its value, such as org=acme
	Plan     string // "": none
	Blocked  string // the reason; "": not blocked
	At       Stamp  // of the change
	Replaces Stamp  // At of the value that was changed; 0: there was none
}

// Change returns the customer with another plan or block, changed now. The change counts wherever c is known, even if the clock of the node
// that made c was ahead.
func (c Customer) Change(plan, blocked string, now Stamp) Customer {
	c.Plan, c.Blocked, c.At, c.Replaces = plan, blocked, max(now, c.At+1), c.At
	return c
}

// Holds tells whether c counts, and not another value of the same customer: it is later. At the same time the larger text counts, so that all
// nodes agree.
func (c *Customer) Holds(o *Customer) bool {
	return cmp.Or(cmp.Compare(c.At, o.At), strings.Compare(c.Plan, o.Plan), strings.Compare(c.Blocked, o.Blocked), cmp.Compare(c.Replaces, o.Replaces)) > 0
}

// Overrules tells whether c counts although its author did not know o: both were changed at the same time, on two sides of a partition.
func (c *Customer) Overrules(o *Customer) bool { return c.Holds(o) && c.Replaces < o.At }

// A batch of customers:
//
//	┌────────┬─ entries, to the end ──────────────────────┐
//	│ format │ array of 5                                 │
//	│ uint 6 │  name  plan  blocked  at  replaces         │
//	└────────┴────────────────────────────────────────────┘
const customersFormat = 6

// CustomerPacker builds batches of customers. The zero value is ready.
type CustomerPacker struct{ batch wire.Packer[string, Writer] }

// Add appends a customer, and returns false if the batch has more than max bytes then. Only the first customer may be larger.
func (p *CustomerPacker) Add(c *Customer, max int) bool {
	return p.batch.Add(max-1, func(e *msgpack.Encoder) {
		e.EncodeArrayLen(5)
		e.EncodeString(c.Name)
		e.EncodeString(c.Plan)
		e.EncodeString(c.Blocked)
		e.EncodeUint(uint64(c.At))
		e.EncodeUint(uint64(c.Replaces))
	})
}

// Take appends the batch to dst, if it is not empty, and begins a new one.
func (p *CustomerPacker) Take(dst []byte) []byte {
	return p.batch.Take(dst, func(e *msgpack.Encoder) { e.EncodeUint(customersFormat) })
}

// EachCustomer calls each for the customers of a batch, up to the first one that is invalid.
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
