package api

import (
	"net/netip"
	"time"
)

// The bodies of the API. Amounts are tokens, and exact: a float64 holds every thousandth up to the largest capacity.

// Take is the answer to a take, for callers to read. A node writes the same fields without this type, in httpapi.API.appendTake.
type Take struct {
	Allowed      bool    `json:"allowed"`
	Limit        string  `json:"limit"`
	Key          string  `json:"key"`
	Cost         int64   `json:"cost"`
	Remaining    int64   `json:"remaining"` // whole
	Capacity     float64 `json:"capacity"`
	ToppedUp     float64 `json:"topped_up,omitempty"` // adds to the capacity in this window
	RefillRate   float64 `json:"refill_rate"`         // a second
	RetryAfterMS int64   `json:"retry_after_ms"`      // NeverMS if waiting does not help
	Backup       bool    `json:"backup"`              // served by the backup bucket
	Reason       Reason  `json:"reason,omitempty"`    // why it was not allowed
	Locked       bool    `json:"locked,omitempty"`    // the key is locked out

	Queue QueueState `json:"queue,omitempty"` // of a wait that was denied

	// Again reports whether the request had been carried out before. It is nil without an idempotency key, or if the key was ignored.
	Again *bool `json:"again,omitempty"`

	// Applied is set if a strict limit is unlimited for the customer. See Charged.Applied.
	Applied *bool `json:"applied,omitempty"`

	// UnusedKey is set for a described take that was counted by the client's address, although the config gives a limit another key. It says which.
	UnusedKey string `json:"unused_key,omitempty"`

	// Observe lists the statuses, such as 404 or 4xx, with which the response to this request counts. The caller reports such a response to /v1/observe.
	Observe []string `json:"observe,omitempty"`

	Quota
	Warning  []string           `json:"warning,omitempty"`   // limits of which more is used than their warn_at
	WarnedAt map[string]float64 `json:"warned_at,omitempty"` // by limit, the largest share in its warn_at that was passed
	Limits   []Part             `json:"limits,omitempty"`    // of a group; the fields above are those of the tightest

	Spent Spent `json:"spent,omitempty"`
}

// Part is what one limit of a group says.
type Part struct {
	Limit      string  `json:"limit"`
	Key        string  `json:"key"`
	Cost       int64   `json:"cost"`
	Remaining  int64   `json:"remaining"`
	Capacity   float64 `json:"capacity"`
	ToppedUp   float64 `json:"topped_up,omitempty"` // adds to the capacity in this window
	RefillRate float64 `json:"refill_rate"`
	Quota

	Spent *Spent `json:"spent,omitempty"`
}

// Quota describes the window of a limit that has one instead of a refill rate, and whether it is unlimited.
type Quota struct {
	Window    string     `json:"window,omitempty"`  // day
	Sliding   bool       `json:"sliding,omitempty"` // the window slides, so it has no ResetsAt
	ResetsAt  *time.Time `json:"resets_at,omitempty"`
	Unlimited bool       `json:"unlimited,omitempty"` // usage is counted and never denied
}

// Reserved is the answer to a reservation. Without Allowed there is none.
type Reserved struct {
	ID      string    `json:"id"`
	Expires time.Time `json:"expires_at"` // unless it is settled, the estimate is given back then
	Take
}

// Settled is the answer to a settlement.
type Settled struct {
	ID       string `json:"id"`
	Limit    string `json:"limit"` // "": the node has not heard of the reservation yet, and noted what was used
	Key      string `json:"key"`
	Reserved int64  `json:"reserved"`
	Used     int64  `json:"used"`
	Applied  bool   `json:"applied"` // the bucket bears what was used, in place of the estimate
	Again    bool   `json:"again"`   // the same had been settled before

	Spent *Spent `json:"spent,omitempty"`
}

// SettledGroup is the answer to the settlement of a group's reservation.
type SettledGroup struct {
	ID      string        `json:"id"`
	Applied bool          `json:"applied"` // all buckets bear what was used, in place of the estimates
	Again   bool          `json:"again"`
	Limits  []SettledPart `json:"limits"`

	Spent Spent `json:"spent,omitempty"`
}

// SettledPart is what one limit says to it.
type SettledPart struct {
	Limit    string `json:"limit"`
	Key      string `json:"key"`
	Reserved int64  `json:"reserved"`
	Used     int64  `json:"used"`

	Spent *Spent `json:"spent,omitempty"`
}

// Renewed is the answer to a renewal: the call goes on under a new id.
type Renewed struct {
	ID      string    `json:"id"`
	Expires time.Time `json:"expires_at"`
}

// Credited is the answer to a credit. Of a group it is about the limit that has the least left, and Limits has all.
type Credited struct {
	Limit      string  `json:"limit"`
	Key        string  `json:"key"`
	Tokens     int64   `json:"tokens"` // given back: no more than was used
	Remaining  int64   `json:"remaining"`
	Capacity   float64 `json:"capacity"`
	ToppedUp   float64 `json:"topped_up,omitempty"` // adds to the capacity in this window
	RefillRate float64 `json:"refill_rate"`
	Quota
	Limits []Credited `json:"limits,omitempty"`
	Again  *bool      `json:"again,omitempty"` // see Take.Again

	Spent Spent `json:"spent,omitempty"`
}

// Charged is the answer to a charge. Of a group it is about the limit that has the least left, and Limits has all.
type Charged struct {
	ChargedPart
	Limits []ChargedPart `json:"limits,omitempty"`
	Again  *bool         `json:"again,omitempty"` // see Take.Again

	// Applied reports whether the usage is in the log of strict limits. If not, it counts later, unless the node loses its disk first.
	// It is nil if no strict limit is involved.
	Applied *bool `json:"applied,omitempty"`

	Spent Spent `json:"spent,omitempty"`
}

// ChargedPart is what one limit says to a charge.
type ChargedPart struct {
	Limit      string  `json:"limit"`
	Key        string  `json:"key"`
	Cost       int64   `json:"cost"`
	Used       float64 `json:"used"`
	Remaining  int64   `json:"remaining"`
	Debt       float64 `json:"debt"` // used beyond the capacity
	Capacity   float64 `json:"capacity"`
	ToppedUp   float64 `json:"topped_up,omitempty"` // adds to the capacity in this window
	RefillRate float64 `json:"refill_rate"`
	Quota

	Spent *Spent `json:"spent,omitempty"`
}

// Bucket is what a look sees.
type Bucket struct {
	Limit      string  `json:"limit"`
	Key        string  `json:"key"`
	Tokens     int64   `json:"tokens"`
	Used       float64 `json:"used"`
	Reserved   float64 `json:"reserved"` // part of used: estimates that are not settled yet
	Capacity   float64 `json:"capacity"`
	ToppedUp   float64 `json:"topped_up,omitempty"` // adds to the capacity in this window
	RefillRate float64 `json:"refill_rate"`
	Quota
	Debt  float64 `json:"debt"`
	Slots []Slot  `json:"slots"`

	LockedForMS   int64 `json:"locked_for_ms,omitempty"`   // what is left of a lockout
	LockoutStep   int   `json:"lockout_step,omitempty"`    // of the last lockout in the limit's list, counted from 1
	NextLockoutMS int64 `json:"next_lockout_ms,omitempty"` // set with LockoutStep

	CapacityFrom string `json:"capacity_from,omitempty"` // default, plan, override or caller
	Blocked      bool   `json:"blocked,omitempty"`
	Next         *Next  `json:"next,omitempty"`

	OverrideUntil *time.Time `json:"override_until,omitempty"` // when the override of the capacity or the refill rate ends

	ReadAs string `json:"read_as,omitempty"` // see Customer.ReadAs

	Cleared *int64 `json:"cleared,omitempty"` // the usage that a reset with an idempotency key has removed

	RestoredTopUps float64 `json:"restored_top_ups,omitempty"` // spent tokens of top-ups that a reset has made available again

	Then string `json:"then,omitempty"` // the quota that is spent after this one
}

// Buckets is what a look at a group sees.
type Buckets struct {
	Limits []Bucket `json:"limits"`
	Again  *bool    `json:"again,omitempty"` // of a reset; see Take.Again

	Skipped []string `json:"skipped,omitempty"` // prepaid balances whose usage the reset of a group has kept

	NothingFound bool `json:"nothing_found,omitempty"` // a reset found no usage or lockout to clear
}

// Slot is one writer's part of a bucket.
type Slot struct {
	Node     string  `json:"node"`
	Writer   string  `json:"writer"`
	Taken    float64 `json:"taken"`
	Credited float64 `json:"credited"`
}

// Limits is all limits in force.
type Limits struct {
	Version uint64  `json:"version"`
	Limits  []Limit `json:"limits"`

	Groups map[string][]string `json:"groups,omitempty"` // and the limits of each
	Plans  []Plan              `json:"plans,omitempty"`

	CompatibilityLevel int `json:"compatibility_level,omitempty"` // always 2; without it, the previous release's command drops merge from a restore
}

// Limit is a limit in force.
type Limit struct {
	Name       string  `json:"name"`
	Capacity   float64 `json:"capacity"`
	RefillRate float64 `json:"refill_rate"`
	Rate       string  `json:"rate"` // exact, as the config takes it
	Quota
	Starts      int       `json:"starts,omitempty"` // day on which a month begins; 0: the first
	TimeZone    string    `json:"time_zone,omitempty"`
	OnPartition string    `json:"on_partition"`
	Key         string    `json:"key,omitempty"`
	Shadow      bool      `json:"shadow,omitempty"`
	WarnAt      float64   `json:"warn_at,omitempty"` // share of the capacity; of several, the lowest
	WarnAtAll   []float64 `json:"warn_at_all,omitempty"`
	WarnBelow   int64     `json:"warn_below,omitempty"` // tokens
	Counts      string    `json:"counts,omitempty"`     // the amount that it adds up; "": requests
	InFlight    bool      `json:"in_flight,omitempty"`
	SizedBy     string    `json:"sized_by,omitempty"` // caller: each call brings its numbers, up to these

	Exempt []netip.Prefix `json:"exempt,omitempty"` // addresses that pass

	Keys   []string `json:"keys,omitempty"`   // the names of the key's parts; none for a global limit
	When   []string `json:"when,omitempty"`   // conditions in words; one of them must match
	Unless []string `json:"unless,omitempty"` // none of them may match

	CountWhen string `json:"count_when,omitempty"` // in words, which requests the limit counts; "": all that it allows

	Strict         bool    `json:"strict,omitempty"`
	LockoutSeconds float64 `json:"lockout_seconds,omitempty"` // of several, the first

	LockoutStepsSeconds []float64 `json:"lockout_steps_seconds,omitempty"` // all of them, if there are several

	Backup     *Backup `json:"backup,omitempty"`
	MaxBuckets uint32  `json:"max_buckets"`
	TTLSeconds float64 `json:"ttl_seconds"`
	Drift      bool    `json:"drift"` // this node's file says otherwise

	Then string `json:"then,omitempty"` // the quota that is spent after this one
}

// Backup is a limit's backup bucket.
type Backup struct {
	Capacity   float64 `json:"capacity"`
	RefillRate float64 `json:"refill_rate"`
}

// Top is the keys that take most, those that are empty, and those in debt, and how many there are of each.
type Top struct {
	Node     string   `json:"node"`
	WindowMS int64    `json:"window_ms"` // in which takes were counted
	Live     int      `json:"live_keys"`
	Dry      int      `json:"dry_keys"`
	Indebted int      `json:"debt_keys"`
	HotKeys  []TopKey `json:"hot"`
	DryKeys  []TopKey `json:"dry"`
	Debts    []TopKey `json:"debts"`

	Locked     int         `json:"locked"` // how many keys are locked out
	LockedKeys []LockedKey `json:"locked_keys"`
}

// TopKey is one bucket of a Top.
type TopKey struct {
	Limit      string  `json:"limit"`
	Key        string  `json:"key"`
	Tokens     int64   `json:"tokens"` // whole, and never below 0
	Capacity   float64 `json:"capacity"`
	ToppedUp   float64 `json:"topped_up,omitempty"` // adds to the capacity in this window
	RefillRate float64 `json:"refill_rate"`
	Debt       float64 `json:"debt"`
	Taken      float64 `json:"taken_per_second"` // by the whole cluster
	Unlimited  bool    `json:"unlimited,omitempty"`
}

// Reloaded is the answer to POST /-/reload.
type Reloaded struct {
	Reloaded bool   `json:"reloaded"`
	Version  uint64 `json:"version"`
	Restart  bool   `json:"restart,omitempty"`  // something else has changed, for which the node must start again
	Warnings Lines  `json:"warnings,omitempty"` // those of the file, and how the last change of the limits affects customer data

	RestartFor  Lines `json:"restart_for,omitempty"`  // the names of the settings that need the restart
	TLSRejected bool  `json:"tls_rejected,omitempty"` // the previous certificate stays active; a warning says why

	StrictUnavailable string `json:"strict_unavailable,omitempty"` // the nodes for which the cluster's first strict limit waits
}

// Spent is what each quota of a spending chain has paid, without zeros. In the response for a group, it covers all chains. Comparable types hold
// it by pointer.
type Spent map[string]int64
