// Package dropped counts and logs the data that a node discards, so that no loss goes unnoticed.
package dropped

import (
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Cause is a kind of data and the reason for which it is discarded. Both are labels of
// openclaw_data_dropped_total.
type Cause struct{ Kind, Reason string }

// The causes. alerts/RUNBOOK.md explains each.
var (
	BucketNoMemory      = cause("bucket", "no_memory")      // received from a peer or a store while the node is at max_buckets
	BucketInvalid       = cause("bucket", "invalid")        // values that no node can have written
	BucketLimitRemoved  = cause("bucket", "limit_removed")  // a config edit made it unreachable 30 days ago, or too many are kept
	ChargeLate          = cause("charge", "late")           // it reached the log of strict limits too late
	ChargeNoMemory      = cause("charge", "no_memory")      // counted in a shared overflow bucket instead of the customer's own
	ClockInvalid        = cause("clock", "invalid")         // the file with the refill clock is damaged
	CustomerNoMemory    = cause("customer", "no_memory")    // received from a peer or a store while the table is full
	GrantNoMemory       = cause("grant", "no_memory")       // received from a peer or a store while the table is full
	JournalInvalid      = cause("journal", "invalid")       // a file lacks entries that had been synced
	ReservationNoMemory = cause("reservation", "no_memory") // received from a peer or a store while the table is full
	ReservationInvalid  = cause("reservation", "invalid")   // its end is implausibly far in the future
	SegmentInvalid      = cause("segment", "invalid")       // a stored value that is damaged, or of a newer version or another cluster
	SegmentMissing      = cause("segment", "missing")       // a store lacks a value that it had acknowledged to an earlier run or another node
	SettlementUnmatched = cause("settlement", "unmatched")  // accepted with HTTP status 202, but its reservation never arrived
	TombstoneNoMemory   = cause("tombstone", "no_memory")   // the record of a deletion was dropped before the usual 35 days
	VoteInvalid         = cause("vote", "invalid")          // dated more than a day ahead
	VoteNoMemory        = cause("vote", "no_memory")        // received from a peer or a store while the ratings are at their size limit
)

var causes []Cause

func cause(kind, reason string) Cause {
	causes = append(causes, Cause{kind, reason})
	return Cause{kind, reason}
}

// logEvery is the minimum interval between log lines for one cause.
const logEvery = time.Minute

// Recorder is a prometheus.Collector, and safe for concurrent use. A nil Recorder records nothing.
type Recorder struct {
	*prometheus.CounterVec
	log   *slog.Logger
	total atomic.Uint64

	mu     sync.Mutex // guards the rest
	logged map[Cause]time.Time

	usageSince time.Time // see LogUsage
	usageLines int
}

// New returns a Recorder with all series at zero.
func New(log *slog.Logger) *Recorder {
	r := &Recorder{log: log, logged: map[Cause]time.Time{}, CounterVec: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "openclaw_data_dropped_total", Help: "Data items that this node discarded, by kind and reason.",
	}, []string{"kind", "reason"})}
	for _, c := range causes {
		r.WithLabelValues(c.Kind, c.Reason)
	}
	return r
}

// Total returns how many items have been recorded.
func (r *Recorder) Total() uint64 { return r.total.Load() }

// Record counts one item. attrs describe it in the log, and must not name a customer, who may be
// erased later.
func (r *Recorder) Record(c Cause, attrs ...any) {
	if r == nil {
		return
	}
	r.WithLabelValues(c.Kind, c.Reason).Inc()
	r.total.Add(1)
	r.mu.Lock()
	last, now := r.logged[c], time.Now()
	due := last.IsZero() || now.Sub(last) >= logEvery
	if due {
		r.logged[c] = now
	}
	r.mu.Unlock()
	if due {
		r.log.Error("data dropped; each cause is logged once a minute, and openclaw_data_dropped_total counts every item",
			append([]any{"kind", c.Kind, "reason", c.Reason}, attrs...)...)
	}
}
