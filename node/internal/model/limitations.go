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
	Downtime           Limitation = "Downtime"           // each restart of all nodes widens both margins
	RetrySpread        Limitation = "RetrySpread"        // Retry-After has a random part
	RetryRounding      Limitation = "RetryRounding"      // a wait in whole seconds is rounded up
	RefundDelay        Limitation = "RefundDelay"        // a refund may come before or after the end of a short window
	OverrideDebt       Limitation = "OverrideDebt"       // a debt from before the end of an override may be canceled, too
	OldGrant           Limitation = "OldGrant"           // the id of an old top-up is not sent again
	ShadowVerdict      Limitation = "ShadowVerdict"      // no response tells whether an unsure shadow limit has counted
	ShadowDebt         Limitation = "ShadowDebt"         // a debt from a burst is dropped at any time
	Eviction           Limitation = "Eviction"           // see eviction.go
	LockRoom           Limitation = "LockRoom"           // a denial at max_buckets may start no lockout
	StepRoom           Limitation = "StepRoom"           // earlier lockouts may be forgotten at max_buckets
	EvictedCredit      Limitation = "EvictedCredit"      // a stored copy may lack the credit that emptied an evicted bucket
	Burst              Limitation = "Burst"              // simultaneous requests have no order
	ConcurrentCredits  Limitation = "ConcurrentCredits"  // simultaneous credits near the capacity add up or count once
	CrashLoss          Limitation = "CrashLoss"          // the last take before a crash may be lost, with its lockout
	OpenPartition      Limitation = "OpenPartition"      // other sides may have refilled a bucket, too
	MissedErasure      Limitation = "MissedErasure"      // erased usage of a short window may return from a node that was away
	PartitionedAccount Limitation = "PartitionedAccount" // the sides refill and forgive by different sizes
	EditByRestart      Limitation = "EditByRestart"      // either rate may apply during the restart
	EditedBucket       Limitation = "EditedBucket"       // a token bucket that returns with another size or clock may have refilled
	EditedLock         Limitation = "EditedLock"         // a lockout and its steps may or may not follow usage to another definition
	Lapsed             Limitation = "Lapsed"             // usage that need not be kept any more may still return
	RekeyedErasure     Limitation = "RekeyedErasure"     // an erasure may cover a bucket that an edit gives to the customer
	RekeyedPart        Limitation = "RekeyedPart"        // such a customer is not erased
	RestoreFull        Limitation = "RestoreFull"        // a restore may drop buckets beyond max_buckets
)

// Citation is text on a page, whose path is relative to the manual.
type Citation struct{ Page, Text string }

const (
	limitationsPage = "reference/guarantees-and-limitations.md"
	apiPage         = "reference/http-api.md"
	limitsPage      = "guides/limits-and-quotas.md"
	plansPage       = "guides/plans-and-blocks.md"
	clusterPage     = "operations/cluster.md"
	storagePage     = "operations/storage.md"
	designPage      = "../../../node/EDGE-CASES.md" // the manual refers to it for rare cases
)

// Citations says where users are told of each limitation. Behavior that is not documented is a fault, and gets no entry.
var Citations = map[Limitation]Citation{
	RefillTicks:        {limitationsPage, "Refill advances in ticks, so it can be up to 250 ms early or late."},
	WholeSeconds:       {limitationsPage, "Lockouts, blocks and overrides end within about a second of their time."},
	Downtime:           {limitationsPage, "about a second of the downtime does not count as refill"},
	RetrySpread:        {limitsPage, "`Retry-After` adds up to 30 seconds"},
	RetryRounding:      {apiPage, "Seconds to wait after a 429, rounded up."},
	RefundDelay:        {apiPage, "The estimate is refunded within 2 s after `ttl`."},
	OverrideDebt:       {plansPage, "its usage above the new capacity is canceled"},
	OldGrant:           {plansPage, "across partitions, and for at least 7 days"},
	ShadowVerdict:      {limitsPage, "counts only the requests that it would have allowed"},
	ShadowDebt:         {designPage, "can put a token bucket in shadow mode in debt, until the node's periodic pass over its buckets cancels that"},
	Eviction:           {limitationsPage, "so that key gains up to one token. If no bucket qualifies, new keys share 4,096 overflow buckets."},
	LockRoom:           {apiPage, "At most `max_buckets` keys of a limit can be locked at a time"},
	StepRoom:           {apiPage, "Beyond that, some keys return to the first step."},
	EvictedCredit:      {designPage, "A crash near `max_buckets` can undo a credit."},
	Burst:              {limitationsPage, "Between gossip rounds, each node decides alone."},
	ConcurrentCredits:  {designPage, "counts once even if several nodes receive it"},
	CrashLoss:          {limitationsPage, "A crash [loses recent usage]"},
	OpenPartition:      {"concepts.md", "Each side refills at the full rate."},
	MissedErasure:      {designPage, "a node that misses the erasure keeps the usage of the last two windows"},
	PartitionedAccount: {designPage, "Each side refills and forgives usage by the rates and capacities that it has seen"},
	EditByRestart:      {limitationsPage, "refills the downtime at the new rate"},
	EditedBucket:       {limitationsPage, "can give each key one additional capacity, once"},
	EditedLock:         {apiPage, "Some [config changes](../operations/cluster.md#changes-that-affect-customer-data) end it."},
	Lapsed:             {clusterPage, "Usage is *set aside* for 30 days"},
	RekeyedErasure:     {designPage, "an erasure also covers a bucket that an edit of `key` gives to the erased customer"},
	RekeyedPart:        {designPage, "A reservation of a limit whose `key` has been edited since is not erased."},
	RestoreFull:        {storagePage, "exits with code 1 if the node [dropped data]"},
}

// Tolerates counts the use of a tolerance, and reports true unless it is in m.Without.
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

// Forget makes a bucket Unknown because of a limitation, until Resume.
func (m *Model) Forget(b *Bucket, why Limitation) { b.Unknown = b.Unknown || m.Tolerates(why) }
