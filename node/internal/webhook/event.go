package webhook

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/request/key"
)

// event is a webhook event that is derived from a bucket's usage. A bucket records delivered events
// in markers, which are replicated numbers that only rise. The event counts as delivered once its
// marker has reached the value of the mark field.
type event struct {
	marker crdt.Marker
	// mark is the lowest usage, in tokens, that causes the event. For warn_below and denials it is
	// the result of grossCapacity, and for MarkClosed it is the window's end in Unix seconds.
	mark    int64
	percent uint8 // the threshold of a warn_at event, in percent
	bought  int64 // the tokens from top-ups, including revoked ones; see grossCapacity
}

// unmarked stands for quota.denied, the one event type whose delivery is not recorded in a bucket's
// markers.
const unmarked crdt.Marker = 0

var eventTypes = map[crdt.Marker]string{
	unmarked:           "quota.denied",
	crdt.MarkWarned:    "quota.warning",
	crdt.MarkExhausted: "quota.exhausted",
	crdt.MarkClosed:    "quota.closed",
}

// hasEvents reports whether a limit has usage events, which is true of quotas whose window is a
// lifetime or lasts at least a day.
func hasEvents(l *limit.Limit) bool {
	return !l.InFlight && l.CountWhen == nil && (l.Window == crdt.Lifetime || l.Previous() != nil)
}

// appendThresholds appends the undelivered events of a bucket in the present window, in the order
// in which rising usage causes them.
func (s *Sender) appendThresholds(events []event, l *limit.Limit, key string, b *crdt.Bucket, used crdt.Milli) []event {
	capacity := l.Effective()
	if l.Shadow || l.Unlimited || used <= 0 {
		return events
	}
	first := len(events)
	warn := func(percent uint8) {
		threshold := capacity * crdt.Milli(percent) / 100
		e := event{marker: crdt.MarkWarned, mark: min(threshold.Whole()+1, crdt.MaxMark), percent: percent}
		if threshold == 0 || used <= threshold || e.mark <= b.Marked(e.marker) {
			return
		}
		// In a small quota, one token can pass two thresholds; keep only the later event.
		if last := len(events) - 1; last >= first && events[last].mark == e.mark {
			events = events[:last]
		}
		events = append(events, e)
	}
	warn(l.WarnAt)
	for _, percent := range l.WarnMore {
		warn(percent)
	}
	if (capacity - used).Whole() < l.WarnBelow {
		if gross, bought := s.grossCapacity(l, key); gross > b.Marked(crdt.MarkWarned) || bought > b.Marked(crdt.MarkBought) {
			events = append(events, event{marker: crdt.MarkWarned, mark: gross, bought: bought})
		}
	}
	exhausted := event{marker: crdt.MarkExhausted, mark: min(max(1, capacity.Whole()), crdt.MaxMark)}
	if capacity-used < crdt.Token && exhausted.mark > b.Marked(exhausted.marker) {
		events = append(events, exhausted)
	}
	return events
}

// grossCapacity returns the values that decide whether a warn_below or quota.denied event is sent
// again: it is if either has risen. gross is the capacity in tokens including revoked top-ups, so
// every purchase raises it and no revocation changes it. bought is the part of gross that comes
// from top-ups. It is needed because after the capacity was lowered, a small purchase may leave
// gross below its earlier value.
func (s *Sender) grossCapacity(l *limit.Limit, key string) (gross, bought int64) {
	revoked := plan.Revoked(s.cfg.Customers, l.Name, key, l.First)
	gross = (l.Effective() + revoked).Whole() + 1 // add 1, so that a capacity of 0 also exceeds an unset marker
	return min(gross, crdt.MaxMark), min((l.ToppedUp() + revoked).Whole(), crdt.MaxMark)
}

// appendClosed appends the event of a bucket whose window has ended, unless it has been delivered.
func appendClosed(events []event, l *limit.Limit, b *crdt.Bucket) []event {
	if e := (event{marker: crdt.MarkClosed, mark: l.End().Unix()}); b.Used() > 0 && e.mark > b.Marked(e.marker) {
		return append(events, e)
	}
	return events
}

// epoch separates the events of a key before and after a reset or an erasure.
type epoch struct {
	resetAt  int64
	erasedAt crdt.Stamp
}

// id returns the webhook-id of an event. All nodes, and all later releases, must compute the same
// ID for the same event.
func (e event) id(cluster string, of bucketID, in epoch) string {
	if e.marker == crdt.MarkClosed {
		in = epoch{} // a window closes once, even if a node has missed a reset
	}
	text := fmt.Appendf(nil, "%q %q %x %d %s %d %d %d",
		cluster, of.limit, of.key, of.window, eventTypes[e.marker], e.mark, in.resetAt, in.erasedAt)
	if e.bought > 0 {
		text = fmt.Appendf(text, " %d", e.bought)
	}
	sum := sha256.Sum256(text)
	return "msg_" + hex.EncodeToString(sum[:16])
}

// payload is the body of a request.
type payload struct {
	Type      string    `json:"type"`
	Timestamp time.Time `json:"timestamp"`
	Data      usage     `json:"data"`
}

// usage is the state of a bucket when an event is sent. Amounts are tokens.
type usage struct {
	Limit     string    `json:"limit"`
	Key       string    `json:"key"`
	Used      float64   `json:"used"`
	Capacity  *float64  `json:"capacity"` // with top-ups; nil: unlimited
	Window    string    `json:"window"`
	StartsAt  time.Time `json:"starts_at,omitzero"`
	ResetsAt  time.Time `json:"resets_at,omitzero"`
	Threshold float64   `json:"threshold,omitempty"` // a fraction of the capacity
	Below     int64     `json:"below,omitempty"`
	Cost      int64     `json:"cost,omitempty"`
	Remaining *int64    `json:"remaining,omitempty"`
	Then      string    `json:"then,omitempty"`
	Shadow    bool      `json:"shadow,omitempty"`
}

// usageOf returns the payload data for a bucket. l is the limit of the bucket's window, including
// the customer's top-ups, and present is the same limit in the current window.
func usageOf(present, l *limit.Limit, bucket string, used crdt.Milli) usage {
	u := usage{Limit: l.Name, Key: key.Printable(l.KeySpec, bucket), Used: used.Tokens(), Window: l.Interval().String(), Then: present.Then, Shadow: l.Shadow}
	numbers := l
	if !l.IsPresent() {
		numbers = present.For(bucket) // past windows do not record plans, so use the current plan's capacity, as the export does
	}
	if !numbers.Unlimited {
		u.Capacity = new((numbers.Base() + l.ToppedUp()).Tokens())
	}
	if l.Window != crdt.Lifetime {
		u.StartsAt, u.ResetsAt = l.Start().UTC(), l.End().UTC()
	}
	return u
}
