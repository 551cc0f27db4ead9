package peerapi

import "github.com/openclaw/edge/gossip"

// A feature that nodes of gossip.MinVersion lack gets a constant in this file, with the first
// version that has it. The constant goes once gossip.MinVersion has reached it. The versions
// of limit settings are in crdt/settags.go.

// AccountsSince is the version that introduced MethodAccounts.
const AccountsSince = 15

// DiscardsSince is the version that introduced MethodDiscards.
const DiscardsSince = 15

// DeparturesSince is the version that introduced MethodDepartures.
const DeparturesSince = 15

// CatchUpSince is the version that introduced MethodCatchUpWith and MethodSources.
const CatchUpSince = 15

// RefillSince is the version that introduced MethodRefill.
const RefillSince = 15

// StepsSince is the version that introduced the steps of short windows in batches of buckets.
const StepsSince = 15

// Supports reports whether a member is known to have the feature that the version since introduced.
//
// A result of false does not prove that the member is older, because a member often appears in the
// roster before its announcement arrives. Until then it has the Version of its earlier run, or 0.
// gossip.Gossip.VersionKnown tells the two cases apart.
func Supports(m gossip.Member, since int) bool { return max(m.Version, gossip.MinVersion) >= since }
