package api

import "time"

// Plan is a named set of capacities and refill rates that replace the defaults of limits for the
// customers who have the plan.
type Plan struct {
	Name   string       `json:"name"`
	Limits []PlanNumber `json:"limits"`
}

// PlanNumber is the capacity and refill rate that a plan or an override sets for one limit.
type PlanNumber struct {
	Limit      string  `json:"limit"`
	Capacity   float64 `json:"capacity"`
	RefillRate float64 `json:"refill_rate"`

	Unlimited    bool `json:"unlimited,omitempty"`     // usage is counted and never denied
	ZeroCapacity bool `json:"zero_capacity,omitempty"` // overrides only: the capacity is really 0, and is not inherited from the plan

	Until *time.Time `json:"until,omitempty"` // overrides only: the expiry time; nil if there is none
}

// Customer describes the plan, block and overrides of a customer.
type Customer struct {
	Customer string     `json:"customer"`          // KEY=VALUE, such as org=acme, with the value normalized as in bucket keys
	Plan     string     `json:"plan"`              // "" if the customer has the default limits
	Missing  bool       `json:"missing,omitempty"` // the plan is no longer in the config, so the default limits apply
	Blocked  string     `json:"blocked,omitempty"` // the reason for the block; "" if the customer is not blocked
	Changed  *time.Time `json:"changed,omitempty"`

	Overrides []PlanNumber `json:"overrides,omitempty"` // the customer's own capacities and rates; a field that is 0 is taken from the plan
	Orphaned  bool         `json:"orphaned,omitempty"`  // some part has no effect under the current config, such as a plan that was removed
	Nodes     int          `json:"nodes,omitempty"`     // after a write: how many nodes have confirmed it

	BlockedUntil *time.Time `json:"blocked_until,omitempty"` // when the block ends; nil: never
	BlockedBy    string     `json:"blocked_by,omitempty"`    // a blocked network that contains this address, as in ip=203.0.113.0/24; not in lists

	KeptBlock bool `json:"kept_block,omitempty"` // after a write: the existing block has stayed, because it lasts longer than the requested one

	AlsoWritten []string `json:"also_written,omitempty"` // after a write: the further entries that it has changed, such as a wider network

	Hashed bool `json:"hashed,omitempty"` // the value in Customer is the hash of a key; only in lists

	// ReadAs is "secret" if the request had 32 or 64 hex digits for a hashed key, and no customer
	// was known by that secret or hash.
	ReadAs string `json:"read_as,omitempty"`
}

// Customers is one page of the list of customers that have a plan, a block or an override.
type Customers struct {
	Customers []Customer `json:"customers"`
	Next      uint32     `json:"next,omitempty"` // the value of ?from= for the next page, on the same node; 0 on the last page
}

// ToppedUp is the response to a top-up.
type ToppedUp struct {
	Limit     string  `json:"limit"`
	Key       string  `json:"key"`
	Tokens    int64   `json:"tokens"`    // the tokens that this call has added
	ToppedUp  float64 `json:"topped_up"` // the sum of the top-ups in the current window
	Remaining int64   `json:"remaining"`
	Capacity  float64 `json:"capacity"` // without top-ups
	Quota

	ID         string `json:"id,omitempty"` // identifies the top-up for a revocation
	Again      bool   `json:"again"`        // the request repeats an earlier one, so nothing has changed
	Idempotent bool   `json:"idempotent"`   // false: a retry would count again
	Revoked    bool   `json:"revoked,omitempty"`
	Nodes      int    `json:"nodes"` // the number of nodes that have confirmed the top-up

	ReadAs string `json:"read_as,omitempty"` // see Customer.ReadAs

	DebtPaid float64 `json:"debt_paid"` // the part of Tokens that has paid for earlier usage; 0 for a retry
}

// Erased is the response to an erasure.
type Erased struct {
	Customer  string `json:"customer"`
	Unblocked bool   `json:"unblocked"` // the customer was blocked, and is not any more
	Nodes     int    `json:"nodes"`     // the number of nodes that have confirmed the erasure

	ReadAs string `json:"read_as,omitempty"` // see Customer.ReadAs
}

// Usage is what customers have used of each limit.
type Usage struct {
	Customers []Customer `json:"customers"`
	Limits    []Used     `json:"limits"`

	Shared []Used `json:"shared,omitempty"` // limits with a global key, which all customers share
	Why    string `json:"why,omitempty"`    // a sentence for each block and limit that denies requests; "" if requests are allowed

	Chains []Chain            `json:"chains,omitempty"`
	TopUps map[string][]TopUp `json:"latest_top_ups,omitempty"` // by limit, up to ten of the current window, newest first
}

// Used is the usage of one limit by one key.
type Used struct {
	Limit      string  `json:"limit"`
	Key        string  `json:"key"`
	Counts     string  `json:"counts,omitempty"` // the name of the amount that the limit counts; "" for requests
	Plan       string  `json:"plan,omitempty"`   // the plan whose capacity and rate apply
	Used       float64 `json:"used"`
	Reserved   float64 `json:"reserved"` // the part of Used that consists of unsettled reservations
	Remaining  int64   `json:"remaining"`
	Capacity   float64 `json:"capacity"`
	ToppedUp   float64 `json:"topped_up,omitempty"` // tokens that may be used beyond the capacity in this window
	RefillRate float64 `json:"refill_rate"`
	Quota
	StartsAt *time.Time `json:"starts_at,omitempty"` // the start of the window; nil for a lifetime quota

	CapacityFrom string  `json:"capacity_from,omitempty"` // default, plan, override or caller
	Debt         float64 `json:"debt,omitempty"`          // the part of Used that exceeds the capacity and the top-ups
	LockedForMS  int64   `json:"locked_for_ms,omitempty"`
	Blocked      bool    `json:"blocked,omitempty"`
	Next         *Next   `json:"next,omitempty"` // nil for the previous window, and in an export

	// Applies is "never" if the limit's conditions or exemptions exclude the customer, "sometimes"
	// if that depends on the request, and otherwise "". Only GET /v1/usage sets it. Next describes
	// a request to which the limit's conditions apply.
	Applies string `json:"applies,omitempty"`

	LockoutStep   int   `json:"lockout_step,omitempty"`    // the position of the last lockout in the limit's list of lockouts, counted from 1
	NextLockoutMS int64 `json:"next_lockout_ms,omitempty"` // the length of the next lockout; set only with LockoutStep

	OverrideUntil *time.Time `json:"override_until,omitempty"` // when the override of the capacity or the refill rate ends

	Then string `json:"then,omitempty"` // the quota that is spent after this one
}

// IsPrepaid reports whether u is a prepaid balance, which cannot be reset because its spent top-ups
// would return. That is a lifetime quota with top-ups, in which the key has no allowance or has used
// more than that. An unlimited capacity is no allowance.
func (u *Used) IsPrepaid() bool {
	spendsTopUps := u.Capacity == 0 || u.Unlimited || u.Used > u.Capacity
	return u.Window == "lifetime" && u.ToppedUp > 0 && spendsTopUps
}

// MinCustomersCursor is the lowest Customers.Next. A node of an earlier release reads such a cursor
// as an index beyond its table, and returns an empty page.
const MinCustomersCursor = 1 << 31
