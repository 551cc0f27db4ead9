// Package counter identifies the counter in which a limit records usage. A quota gets a new counter
// for each window, and some edits, such as a change of the limit's kind, also start a new one. The
// limit keeps its name, but its usage, estimates and top-ups stay with the counter in which they
// were recorded.
package counter

import (
	"fmt"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
)

// Kind is how a limit counts.
type Kind uint8

// The kinds.
const (
	Concurrency Kind = iota + 1 // it counts open reservations, and has no buckets
	TokenBucket                 // also a sliding window, or a fixed window shorter than a minute
	Quota
)

// ID distinguishes the counters that a limit with one name has had over time.
type ID struct {
	Kind   Kind
	Clock  crdt.Policy // token buckets only: selects the refill clock; times on different clocks cannot be compared
	Window uint32      // quotas only: crdt.Generation of the window's start, which identifies its minute; top-ups store it
	Second uint8       // quotas only: the second within that minute at which the window starts
}

// Of returns the counter of a limit. For a quota, start selects the window. It is ignored otherwise.
func Of(d *crdt.Definition, start time.Time) ID {
	switch {
	case d.InFlight:
		return ID{Kind: Concurrency}
	case d.Window == crdt.NoWindow || d.Interval().Short():
		return ID{Kind: TokenBucket, Clock: d.Policy}
	}
	return ID{Kind: Quota, Window: crdt.Generation(start), Second: uint8(start.Second())}
}

// These are the results of ID.Code for counters that are not quotas. A quota's code is its
// ID.Window, which is always larger.
const (
	concurrencyCode      = 1
	firstTokenBucketCode = 2
)

// Code returns the form of an ID that reservations store. It is never 0, and omits Second.
func (id ID) Code() uint32 {
	switch id.Kind {
	case Concurrency:
		return concurrencyCode
	case TokenBucket:
		return firstTokenBucketCode + uint32(id.Clock)
	default:
		return id.Window
	}
}

// FromCode is the inverse of Code. It returns the zero ID for 0.
func FromCode(code uint32) ID {
	switch {
	case code == 0:
		return ID{}
	case code == concurrencyCode:
		return ID{Kind: Concurrency}
	case code < crdt.Generations:
		return ID{Kind: TokenBucket, Clock: crdt.Policy(code - firstTokenBucketCode)}
	}
	return ID{Kind: Quota, Window: code / crdt.Generations * crdt.Generations}
}

// Lineage returns a hash that stays the same from one window of a quota to the next, but changes
// with any edit that makes the limit start a new counter. Lockouts store it, because they outlast
// windows. It is never 0.
func Lineage(d *crdt.Definition) uint32 {
	var text string
	switch id := Of(d, time.Time{}); id.Kind {
	case Concurrency:
		text = "in flight"
	case TokenBucket:
		text = "refills " + id.Clock.String()
	case Quota:
		text = fmt.Sprint(d.Interval(), " ", d.Window.Starts(), " ", d.Zone)
	}
	return uint32(xxhash.Sum64String(text)) | 1
}

// WindowAt returns the number (see crdt.Generation) that identifies a quota's window at a time, or
// 0 for any other limit and for nil.
func WindowAt(d *crdt.Definition, at time.Time) uint32 {
	if d == nil || d.PlanEntry || d.Window == crdt.NoWindow {
		return 0
	}
	zone, err := time.LoadLocation(d.Zone)
	if err != nil {
		return 0
	}
	start, _ := d.Interval().Around(at, zone)
	return Of(d, start).Window
}
