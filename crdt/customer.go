package crdt

import (
	"strings"

	"github.com/openclaw/edge/crdt/wire"
)

// Bounds of a Customer, in bytes.
const (
	MaxCustomer = MaxName + 1 + MaxKey // length of Customer.Name, such as org=acme
	MaxBlocked  = 200                  // length of Customer.Blocked
)

// Customer is a customer's plan and block. Format 6 stored it as one last-writer-wins value.
type Customer struct {
	Name     string // a key name and its value, such as org=acme
	Plan     string // "" if the customer has no plan
	Blocked  string // the reason for the block; "" if the customer is not blocked
	At       Stamp  // when this value was written
	Replaces Stamp  // the At of the value that this one replaced; 0 if there was none
}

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
