package reserve

import (
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/estimate"
)

// This file reads what package estimate needs to locate an estimate. It reads the history of edits,
// so callers must hold no lock of the store.

// scope is what decides which estimates a key's bucket holds.
type scope struct {
	estimate.Scope
	limit *limiter.Limit
}

// scopeOf returns the scope of a key in the window of l, without the previous window. The caller
// has read resetAt from the key's bucket.
func scopeOf(l *limiter.Limit, key string, resetAt int64) scope {
	s := scope{limit: l, Scope: estimate.Scope{
		Current: estimate.Bucket{Counter: counterOf(l), ResetAt: resetAt}, Start: l.Start().Unix(),
		IsQuota: l.Window != crdt.NoWindow, IsToppedUp: l.For(key).ToppedUp() > 0, IsKeyEdited: l.Stored(key) != key,
	}}
	if !l.IsPresent() {
		s.End = l.End().Unix()
	}
	return s
}

// withHistory returns the source of an estimate that was made in the given Unix second, with what
// the history of edits says about it.
func (r *Reservations) withHistory(l *limiter.Limit, made int64, from source) estimate.Source {
	e := estimate.Source{Counter: from.counter, Made: made, TakenAt: from.takenAt}
	if l.Window != crdt.NoWindow && r.TookOver != nil && from.takenAt <= r.editedAt() {
		e.IsMerged, e.IsSibling = r.TookOver(l.Name, from.takenAt, l.Start())
	}
	if from.counter == 0 {
		e.LeftCurrent = r.wasEditedSince(l, from.takenAt)
		e.LeftPrevious = l.Previous() != nil && r.wasEditedSince(l.Previous(), from.takenAt)
	}
	return e
}

// wasEditedSince reports whether an edit has given l another bucket than the one in which it
// counted at a time in Unix milliseconds.
func (r *Reservations) wasEditedSince(l *limiter.Limit, at int64) bool {
	return r.IsSetAside != nil && r.IsSetAside(l.Name, at, l.Start())
}

// isCurrent reports whether a record's estimate is in the bucket of a scope. It opens no bucket.
func (r *Reservations) isCurrent(s *scope, rec *reservation) bool {
	return s.Locate(r.withHistory(s.limit, rec.made(), rec.source())) == estimate.Current
}

// locate returns the place of a record's estimate.
func (r *Reservations) locate(l *limiter.Limit, rec *reservation) estimate.Place {
	return r.locateWith(l, rec, r.Takes.ResetAt)
}

// neverReset makes locateWith return the place that an estimate would have without resets.
func neverReset(*limiter.Limit, string) int64 { return math.MinInt64 }

func (r *Reservations) locateWith(l *limiter.Limit, rec *reservation, resetAt func(*limiter.Limit, string) int64) estimate.Place {
	key := rec.bucketKey()
	s := scopeOf(l, key, resetAt(l, key))
	e := r.withHistory(l, rec.made(), rec.source())
	if p := s.Locate(e); p != estimate.Ended {
		return p
	}
	// Only an estimate from an earlier window needs the rest.
	if previous := l.Previous(); previous != nil {
		s.Previous = estimate.Bucket{Counter: counterOf(previous), ResetAt: resetAt(previous, key)}
	}
	start, _ := l.Interval().Around(time.UnixMilli(e.TakenAt), l.Start().Location())
	e.Unedited = crdt.Generation(start)
	return s.Locate(e)
}

// isCounted reports whether a key's bucket in l is the one that an estimate was taken from, and has
// not been reset since.
func (r *Reservations) isCounted(l *limiter.Limit, key string, from source) bool {
	s := scopeOf(l, key, r.Takes.ResetAt(l, key))
	e := r.withHistory(l, s.Start, from)
	e.IsSibling = false // the caller has chosen the window
	return s.Locate(e) == estimate.Current
}
