package api

import "time"

// Plan is what some customers have in the place of limits' own numbers.
type Plan struct {
	Name   string       `json:"name"`
	Limits []PlanNumber `json:"limits"`
}

// PlanNumber is what a plan makes of a limit.
type PlanNumber struct {
	Limit      string  `json:"limit"`
	Capacity   float64 `json:"capacity"`
	RefillRate float64 `json:"refill_rate"`

	Unlimited    bool `json:"unlimited,omitempty"`     // usage is counted and never denied
	ZeroCapacity bool `json:"zero_capacity,omitempty"` // of an override: its capacity is 0, and not taken from the plan

	Until *time.Time `json:"until,omitempty"` // of an override: when it ends; nil: never
}

// Customer is a customer that has a plan, or is blocked.
type Customer struct {
	Customer  string     `json:"customer"`          // org=acme, as limits count it
	Plan      string     `json:"plan"`              // "": the numbers that everybody has
	Missing   bool       `json:"missing,omitempty"` // the config has no such plan any more: the customer has the numbers that everybody has
	Blocked   string     `json:"blocked,omitempty"` // the reason
	Changed   *time.Time `json:"changed,omitempty"`
	IgnoredBy []string   `json:"ignored_by,omitempty"` // nodes of a version that knows no plans: upgrade them

	Overrides []PlanNumber `json:"overrides,omitempty"` // numbers of its own; a field that is 0 is taken from the plan
	Orphaned  bool         `json:"orphaned,omitempty"`  // the config no longer has its key, its plan, or the limit of an override
	Nodes     int          `json:"nodes,omitempty"`     // after a write: how many nodes have confirmed it

	BlockedUntil *time.Time `json:"blocked_until,omitempty"` // when the block ends; nil: never
	BlockedBy    string     `json:"blocked_by,omitempty"`    // a blocked network that contains this address, as in ip=203.0.113.0/24; not in lists

	AlsoWritten []string `json:"also_written,omitempty"` // after a write: the further entries that it has changed, such as a wider network

	Hashed bool `json:"hashed,omitempty"` // the value in Customer is the hash of a key; only in lists

	ReadAs string `json:"read_as,omitempty"` // "secret" if the request had 32 or 64 hex digits for a hashed key, and no customer was known by that secret or hash
}

// Customers is some of the customers that have a plan, or are blocked.
type Customers struct {
	Customers []Customer `json:"customers"`
	Next      uint32     `json:"next,omitempty"` // ask for ?from=NEXT to go on; 0: there are no more
}

// ToppedUp is the answer to a top-up.
type ToppedUp struct {
	Limit     string  `json:"limit"`
	Key       string  `json:"key"`
	Tokens    int64   `json:"tokens"`    // added by this call
	ToppedUp  float64 `json:"topped_up"` // in this window
	Remaining int64   `json:"remaining"`
	Capacity  float64 `json:"capacity"` // without top-ups
	Quota

	ID         string `json:"id,omitempty"` // by which it can be revoked; none while older nodes are members
	Again      bool   `json:"again"`        // nothing has changed, as the same was done before
	Idempotent bool   `json:"idempotent"`   // false: a retry would count again
	Revoked    bool   `json:"revoked,omitempty"`
	Nodes      int    `json:"nodes"` // that have confirmed it

	ReadAs string `json:"read_as,omitempty"` // see Customer.ReadAs

	DebtPaid float64 `json:"debt_paid"` // the part of Tokens that has paid for earlier usage; 0 for a retry
}

// Erased is the answer to an erasure.
type Erased struct {
	Customer  string `json:"customer"`
	Unblocked bool   `json:"unblocked"` // the customer was blocked, and is not any more
	Nodes     int    `json:"nodes"`     // that have confirmed it

	ReadAs string `json:"read_as,omitempty"` // see Customer.ReadAs
}

// Usage is what customers have used of each limit.
type Usage struct {
	Customers []Customer `json:"customers"`
	Limits    []Used     `json:"limits"`

	Shared []Used `json:"shared,omitempty"` // limits with a global key, which all customers share
	Why    string `json:"why,omitempty"`    // a sentence for each block and limit that denies requests; "": they are not

	Chains []Chain            `json:"chains,omitempty"`
	TopUps map[string][]TopUp `json:"latest_top_ups,omitempty"` // by limit, up to ten of the current window, newest first
}

// Used is what is used of one limit.
type Used struct {
	Limit      string  `json:"limit"`
	Key        string  `json:"key"`
	Counts     string  `json:"counts,omitempty"` // the amount that it adds up; "": requests
	Plan       string  `json:"plan,omitempty"`   // whose numbers hold
	Used       float64 `json:"used"`
	Reserved   float64 `json:"reserved"` // part of used: estimates that are not settled yet
	Remaining  int64   `json:"remaining"`
	Capacity   float64 `json:"capacity"`
	ToppedUp   float64 `json:"topped_up,omitempty"` // may be used beyond the capacity in this window
	RefillRate float64 `json:"refill_rate"`
	Quota
	StartsAt *time.Time `json:"starts_at,omitempty"` // of the window; none for a lifetime

	CapacityFrom string  `json:"capacity_from,omitempty"` // default, plan, override or caller
	Debt         float64 `json:"debt,omitempty"`          // part of used: what exceeds the capacity and the top-ups
	LockedForMS  int64   `json:"locked_for_ms,omitempty"`
	Blocked      bool    `json:"blocked,omitempty"`
	Next         *Next   `json:"next,omitempty"` // nil for the previous window, and in an export

	LockoutStep   int   `json:"lockout_step,omitempty"`    // of the last lockout in the limit's list, counted from 1
	NextLockoutMS int64 `json:"next_lockout_ms,omitempty"` // set with LockoutStep

	OverrideUntil *time.Time `json:"override_until,omitempty"` // when the override of the capacity or the refill rate ends

	Then string `json:"then,omitempty"` // the quota that is spent after this one
}
