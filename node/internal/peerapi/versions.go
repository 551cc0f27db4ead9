package peerapi

// The first gossip version with each feature. Pass it to Supports or AllSupport. A new feature
// raises protocol.Version, and gets a line here.
//
// Packages crdt and gossip cannot import this one. The versions of limit settings are in
// crdt/settags.go, and those of the transport in gossip/protocol/version.go.
const (
	SharedClockSince = 1 // has the refill clock that is not a sum of parts
	OwnWindowsSince  = 1 // supports the windows for which crdt.Window.Own is true
	ValidLimitsSince = 1 // does not send limits with invalid values as if they worked

	PlansSince = 2 // replicates customers' plans

	RecordsSince      = 3 // replicates accounts, grants and erasures as plan.Records
	ReplacementsSince = 3 // takes part in replacing a voter

	ExpiringOverridesSince = 4 // knows overrides with an expiry
	EstablishedSince       = 4 // answers MethodEstablished; an older node counts as established

	IdempotencyKeysSince = 5 // knows idempotency keys, and withholds unconfirmed records
	AsideBucketsSince    = 5 // exchanges the buckets of quotas that no active limit uses
	RelayCommitSince     = 5 // answers MethodRelayCommit
	IsStoppingSince      = 5 // answers MethodIsStopping
	DifferencesSince     = 5 // sends only the differences of its strict state
	EvictionSince        = 5 // keeps its data when it is removed automatically
	DemotionSince        = 5 // lets a demoted member keep its share of the refill
	VotersOwnFirstSince  = 5 // prefers voters as the owners of segments; an older voter expects non-voters to write their share

	QueuesSince         = 6 // owns queues
	StrictUpgradesSince = 6 // can share strict limits with nodes that use the log

	RaftLogSince     = 7 // uses the log for strict limits
	FoldsSince       = 7 // correctly merges quota buckets that were compacted; see crdt.Bucket.Folds
	QueueRelaysSince = 7 // relays the messages of queues, takes reports, and gives the queues of a group one owner
	DenialsSince     = 7 // answers MethodDenials

	SlidingSince         = 9 // has sliding windows, and decodes their cells
	ReservationTagsSince = 9 // accepts a reservation ID with a hash of the limit's name without having its record
	OverflowMarksSince   = 9 // understands the mark that reservations.Reservation.MarkOverflow sets

	VotersSince          = 10 // knows gossip.voters, reads it in frame headers, and answers MethodStopped
	ConfirmedSplitsSince = 10 // splits the usage of a spending chain by confirmed usage

	RecentCellsSince = 12 // asks for the whole bucket of a sliding window if it cannot use a single slot

	// Version 13 stores reservations with their buckets. It has no constant, because the nodes with
	// the highest version own all segments anyway. Version 14 only changes the audits of package
	// gossip.
)
