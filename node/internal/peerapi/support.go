package peerapi

import (
	"slices"

	"github.com/openclaw/edge/gossip"
)

// Supports reports whether a member has the feature that the version since introduced. A member
// whose Version is high enough always does, even while it is down, and so does this node. For any
// other member, the assumption decides.
func Supports(m gossip.Member, since int, isOlder Assumption) bool {
	return m.Version >= since || !isOlder(m)
}

// AllSupport reports whether Supports is true for all members. That includes non-voters and
// unreachable members, unless Among excludes them. The result is not a ratchet: a rollback, or a
// member that joins, can make it false again.
func AllSupport(members []gossip.Member, since int, isOlder Assumption) bool {
	return !slices.ContainsFunc(members, func(m gossip.Member) bool { return !Supports(m, since, isOlder) })
}

// An Assumption reports whether a member whose Version is too low for a feature counts as older. A
// low Version is no proof, because a member often appears in the roster before its announcement
// arrives. Until then, it has the Version of its earlier run, or 0. The first release announces 0.
//
//	                                 AssumeOlder  AssumeUnchanged  AssumeNewer  IgnoreZero
//	announced a low version          older        older            older        older
//	announced 0                      older        older            older        -
//	unknown, low in an earlier run   older        older            -            older
//	unknown                          older        -                -            -
//
// An unknown non-voter belongs in the third row, because package gossip gives it the first version
// that has non-voters.
type Assumption func(gossip.Member) bool

// AssumeOlder is the default. Use it if an older node would be harmed by the feature, and this node
// can work without it.
func AssumeOlder(gossip.Member) bool { return true }

// AssumeNewer requires proof that a member is older. Use it if treating a current node as older
// does harm, such as removing it for good. The parameter known is normally gossip.Gossip.VersionKnown.
func AssumeNewer(known func(gossip.Member) bool) Assumption { return known }

// AssumeUnchanged is like AssumeNewer, but expects a member to restart with the release that it
// had. Use it if both errors do harm: a new member must not turn the feature off, and the restart
// of an older one must not turn it on.
func AssumeUnchanged(known func(gossip.Member) bool) Assumption {
	return func(m gossip.Member) bool { return m.Version > 0 || known(m) }
}

// IgnoreZero is like AssumeUnchanged, but also ignores the first release. Use it for queues and
// strict limits, in which that release takes no part.
func IgnoreZero(m gossip.Member) bool { return m.Version > 0 }

// Among limits an assumption to the members for which counts is true. No other member counts as older.
func Among(counts func(gossip.Member) bool, isOlder Assumption) Assumption {
	return func(m gossip.Member) bool { return counts(m) && isOlder(m) }
}
