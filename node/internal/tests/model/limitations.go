package model

import (
	"slices"
	"time"
)

// Limitation is a reason for which the model accepts more than one result.
type Limitation string

// The limitations, and what the model tolerates because of each.
const (
	RefillTicks        Limitation = "RefillTicks"        // a partly refilled bucket has a margin
	WholeSeconds       Limitation = "WholeSeconds"       // the end of a lockout has a margin
	Downtime           Limitation = "Downtime"           // each restart of all nodes widens the margins of buckets and lockouts
	RetrySpread        Limitation = "RetrySpread"        // Retry-After has a random part
	RetryRounding      Limitation = "RetryRounding"      // a wait in whole seconds is rounded up
	RefundDelay        Limitation = "RefundDelay"        // a refund may come before or after the end of a short window
	InheritedRefund    Limitation = "InheritedRefund"    // a node may not know how much of a short window's usage is inherited
	OverrideDebt       Limitation = "OverrideDebt"       // a debt from before the end of an override may be canceled, too
	NextOverride       Limitation = "NextOverride"       // Retry-After may ignore the end of an override that applies after another one
	OldGrant           Limitation = "OldGrant"           // nodes may forget the id of an old top-up, so the tests do not send it again
	ShadowVerdict      Limitation = "ShadowVerdict"      // responses do not show whether a shadow limit with an Unsure verdict took tokens
	ShadowDebt         Limitation = "ShadowDebt"         // a shadow limit's debt from a burst may be canceled at any time
	Eviction           Limitation = "Eviction"           // see eviction.go
	LockRoom           Limitation = "LockRoom"           // a denial at max_buckets may start no lockout
	StepRoom           Limitation = "StepRoom"           // earlier lockouts may be forgotten at max_buckets
	EvictedCredit      Limitation = "EvictedCredit"      // a stored copy may lack the credit that emptied an evicted bucket
	Burst              Limitation = "Burst"              // simultaneous requests have no order
	ConcurrentCredits  Limitation = "ConcurrentCredits"  // simultaneous credits near the capacity add up or count once
	CrashLoss          Limitation = "CrashLoss"          // the last take before a crash may be lost, with its lockout
	OpenPartition      Limitation = "OpenPartition"      // the other sides of a partition may have refilled a bucket, too
	MissedErasure      Limitation = "MissedErasure"      // erased usage of a short window may return from a node that was away
	PartitionedAccount Limitation = "PartitionedAccount" // the sides of a partition refill and forgive usage by different sizes
	MissedRate         Limitation = "MissedRate"         // a node that was away may apply a faster rate to the moments before the change
	EditSpread         Limitation = "EditSpread"         // nodes keep the old rates and short windows until an edit reaches them
	EditedBucket       Limitation = "EditedBucket"       // a token bucket that returns with another size or clock may have refilled
	EditedLock         Limitation = "EditedLock"         // a lockout and the count of earlier ones may or may not survive an edit
	Lapsed             Limitation = "Lapsed"             // usage that need not be kept any more may still return
	SharedBucket       Limitation = "SharedBucket"       // an erasure may cover all of a bucket that was used under two key settings
	RekeyedPart        Limitation = "RekeyedPart"        // a customer is not erased while it has a reservation from before an edit of the key
	RestoreFull        Limitation = "RestoreFull"        // a restore may drop buckets beyond max_buckets
)

// Citations has the ID under which the documents describe each limitation. It is in the manual's
// caveats.md or reference/http-*.md, or under "Limits" in a DESIGN.md. An ID with L is inherent.
// One with D is a defect: fixing it removes the tolerance.
var Citations = map[Limitation]string{
	RefillTicks:        "L5",
	WholeSeconds:       "L6",
	Downtime:           "L7",
	RetrySpread:        "L8",
	RetryRounding:      "L8",
	RefundDelay:        "L6",
	OverrideDebt:       "L28",
	OldGrant:           "L29",
	ShadowVerdict:      "L21",
	Eviction:           "L35",
	LockRoom:           "L36",
	StepRoom:           "L36",
	Burst:              "L1",
	CrashLoss:          "L12",
	OpenPartition:      "L13",
	PartitionedAccount: "L20",
	EditSpread:         "L37",
	EditedLock:         "L18",
	Lapsed:             "L18",
	RestoreFull:        "L35",

	ShadowDebt:        "D19",
	EvictedCredit:     "D17",
	ConcurrentCredits: "D16",
	MissedErasure:     "D28",
	MissedRate:        "D13",
	EditedBucket:      "D9",
	SharedBucket:      "D23",
	RekeyedPart:       "D24",
	InheritedRefund:   "D68",
	NextOverride:      "D67",
}

// Tolerates reports whether the model accepts the deviation that a limitation describes, which it
// does unless m.Without lists it. It also counts each use.
func (m *Model) Tolerates(l Limitation) bool {
	if _, cited := Citations[l]; !cited {
		panic("no citation for the tolerance " + l)
	}
	m.Tally.Tolerated[l]++
	return !slices.Contains(m.Without, l)
}

// Slack returns d if a limitation is tolerated, and otherwise 0.
func (m *Model) Slack(l Limitation, d time.Duration) time.Duration {
	if !m.Tolerates(l) {
		return 0
	}
	return d
}

// Forget marks a bucket's usage as unpredictable because of a limitation, until Resume sets it from
// what the real nodes report.
func (m *Model) Forget(b *Bucket, why Limitation) { b.Unknown = b.Unknown || m.Tolerates(why) }
