package store

import (
	"cmp"
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt"
)

// Committed is a batch of buckets from the log of strict limits, or from a node that has applied it.
type Committed struct {
	Batch  []byte
	Made   time.Time
	Spread bool // whether this node gossips what the batch adds
}

func (c *Committed) source() source {
	if c.Spread {
		return fromStore
	}
	return fromPeer
}

// MergeCommitted merges a batch that may have been packed under earlier or later limits. A bucket
// that no limit holds now is set aside, as a stored one is. It returns an error if it could not
// keep a bucket.
func (s *Store) MergeCommitted(c Committed) (err error) {
	if len(c.Batch) == 0 {
		return nil
	}
	var reader crdt.Unpacker
	invalid := eachEntry(&reader, c.Batch, func(in *crdt.Entry) {
		if why := s.mergeCommitted(in, reader.Edition, &c); why != "" && err == nil {
			err = fmt.Errorf("limiter: a bucket of a strict limit was not kept: %s: %s", in.Limit, why)
		}
	})
	return cmp.Or(invalid, err)
}

// mergeCommitted merges one bucket, and returns why it could not.
func (s *Store) mergeCommitted(in *crdt.Entry, of crdt.Edition, c *Committed) (why string) {
	if in.Taken != nil || !in.Bucket.WithinBounds(in.Bucket.IsQuota(), maxStrictReading) {
		return "it is invalid"
	}
	order := of.Compare(s.InForce().Set.Edition)
	if order < 0 {
		s.handOverCopy(in, of, nil)
	}
	var l *Limit
	var r record
	if hasNote(in) {
		r = unpack(in)
	}
	if r.since == 0 {
		l, r = s.sortStored(s.active.Load(), in, c.Made, of)
	}
	switch {
	case l == nil:
		s.receive(r, c.source())
	case isOutdated(l, keyOf(in)):
		r = unpack(in)
		s.describe(&r, nil, 0)
		s.receive(r, c.source())
	case s.CaughtUp() && s.mayBeOtherLockout(l, of): // skip the bucket
	default:
		l = l.For(string(in.Key))
		id, learned := s.merge(l, in, c.source())
		if learned && order > 0 {
			s.noteNewer(id)
		}
		if id == 0 && l.Strict && !hasAccountRoom(l) {
			return "there is no memory for it"
		}
	}
	return ""
}

// mayBeOtherLockout reports whether a received bucket may be a lockout from another definition of
// its limit. The parameter of is the version of the sender's limits. Skipping such a bucket is
// safe: if it is valid after all, gossip delivers it once both nodes have the same limits.
func (s *Store) mayBeOtherLockout(l *Limit, of crdt.Edition) bool {
	return of != s.InForce().Set.Edition && isLocks(l) && s.catalog.has(window{name: l.Name}, func(other *series) bool { return other.id != l.Series })
}
