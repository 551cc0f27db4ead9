// Package counter identifies what a limit counts in. A limit keeps its name through edits and from one window to the next, but its usage,
// estimates and top-ups stay with the counter in which they were recorded.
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

// ID identifies a counter among all that have had the name of one limit.
type ID struct {
	Kind   Kind
	Clock  crdt.Policy // of a token bucket, whose times mean nothing on another refill clock
	Window uint32      // of a quota: the first generation of its window, which identifies the minute of its start. Top-ups store it
	Second uint8       // of a quota: the second of that minute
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

// The codes of the counters that are not quotas. They are below the first generation of any window.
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

// Lineage returns a hash that is the same for all of a quota's consecutive counters, and changes with any edit that gives a limit other counters.
// Lockouts store it, because they outlast windows. It is never 0.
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
