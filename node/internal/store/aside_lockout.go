package store

import (
	"time"

	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// A reset must also end a lockout that is set aside because its limit has none now, or a revert
// would undo the reset. The node that resets the key drops its copy. Such lockouts are not gossiped,
// so the other nodes go by the time of the reset, which is in the key's usage bucket.

// DropLockoutAside drops a key's lockout from a time when l had lockouts, and reports whether there
// was one.
func (s *Store) DropLockoutAside(l *Limit, key string) bool {
	if l.Locks != nil || s.aside[0].Load() == 0 {
		return false
	}
	lineage := counter.Lineage(&l.Default().Definition)
	sh := s.lockShard(key)
	defer sh.mu.Unlock()
	b := s.findAside(s.active.Load(), sh, window{name: counter.LocksName(l.Name)}, key, func(in *series) bool { return in.variant == lineage })
	s.erase(b)
	return b.entry != nil
}

// wasReset reports whether r is a lockout whose key was reset without ending it. Caller holds the
// shard's lock.
//
// The reset can be older than the edit on this node, because another node has applied the edit
// first. So it counts from the lockout's last change. That time is converted from the refill clock,
// and may be off by two ticks.
func (s *Store) wasReset(h *holders, sh *shard, r *record) bool {
	l := h.byLocksName[r.name]
	if l == nil || r.since == 0 || r.variant != counter.Lineage(&l.Definition) {
		return false
	}
	after := r.since
	if r.Used() > 0 || r.HasSteps() {
		after -= max(0, time.Duration(r.Mark-r.Touched)-limit.TwoTicks).Milliseconds()
	}
	usage := sh.find(s.hash(r.key), l.Series, r.key)
	return usage.entry != nil && usage.EpochAt() > after
}
