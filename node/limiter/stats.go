package limiter

import (
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/limit"
)

// tally counts one limit's events in one shard, under the shard's lock: counting costs the
// hot path no shared cache line.
type tally struct {
	allowed, rejected, backup, overflow uint64
	shadow                              uint64 // refused in shadow mode, and so allowed
	noRoom                              uint64 // of the rejected: by a strict limit at max_buckets
	evictedFull, evictedMemory          uint64
	hand                                uint32 // place where the search for a bucket that may go goes on
}

// tallyOf is that of a limit.
func (s *shard) tallyOf(limit int) *tally {
	if limit >= len(s.tally) {
		s.tally = append(s.tally, make([]tally, limit+1-len(s.tally))...)
	}
	return &s.tally[limit]
}

// recent holds what is not in the tally yet: takes of the limit last taken from. It lies in the
// lock's cache line, where counting costs next to nothing.
type recent struct {
	limit             uint16
	allowed, rejected uint8
}

// counting is where the next take of a limit is counted.
func (s *shard) counting(limit int) *recent {
	if int(s.recent.limit) != limit || s.recent.allowed|s.recent.rejected == math.MaxUint8 {
		s.flush(limit)
	}
	return &s.recent
}

// flush brings the tally up to date; recent is a limit's from now on.
func (s *shard) flush(limit int) {
	if t := &s.recent; t.allowed|t.rejected != 0 {
		all := s.tallyOf(int(t.limit))
		all.allowed += uint64(t.allowed)
		all.rejected += uint64(t.rejected)
	}
	s.recent = recent{limit: uint16(limit)}
}

// LimitStats is one limit on this node.
type LimitStats struct {
	Name           string
	ConfiguredRate float64    // tokens per second
	OfferedRate    float64    // the same, as the refill clock really ran
	Refilled       float64    // tokens offered since the start, before the cap
	CurrentTokens  int64      // whole tokens in all live buckets; the capacity if there are none
	Capacity, Debt crdt.Milli // Debt: of all buckets
	Live, Dry      int        // buckets not full; of those, without a whole token
	Used           float64    // tokens, by all keys
	Locked         int        // keys that are locked out

	Allowed, Rejected, Backup, Overflow, Shadow uint64 // takes by result
	NoRoom                                      uint64 // of Rejected: by a strict limit at max_buckets
	EvictedFull, EvictedMemory                  uint64
	Quota                                       bool // it has no refill
	Drift                                       bool // this node's file disagrees with the definition in force
}

// Stats is what a scrape needs of a limiter.
type Stats struct {
	Limits     []LimitStats // those in force
	Impossible uint64       // buckets of peers that were refused, as no node can have come to them
	NotKept    uint64       // buckets of peers that there was no memory for
}

// Stats walks the table in strides: takes hardly wait.
func (n *Limiter) Stats() Stats {
	out := Stats{Impossible: n.impossible.Load(), NotKept: n.noMemory.Load()}
	speeds := n.refill.Speeds()
	force := n.force.Load()
	of := make([]LimitStats, force.Names())
	for i := range n.table.shards {
		n.table.shards[i].addTo(of)
	}
	n.survey(force, func(l *Limit, _ row, now limit.Balance) { of[l.Index].add(now) }, func(l *Limit, _ string, _ time.Duration) { of[l.Index].Locked++ })
	addRunning := func(name, key string, calls int64) {
		if l := force.Find(name); l != nil && l.InFlight {
			running := crdt.Milli(calls) * crdt.Token
			of[l.Index].add(limit.Balance{Level: l.For(key).Capacity - running, Used: running})
		}
	}
	if n.cfg.EachRunningKey != nil {
		n.cfg.EachRunningKey(addRunning)
	} else if n.cfg.EachRunning != nil {
		n.cfg.EachRunning(func(name string, calls int64) { addRunning(name, "", calls) })
	}
	for _, l := range force.All {
		st := &of[l.Index]
		st.Name, st.Capacity = l.Name, l.Capacity
		st.ConfiguredRate = l.MostRate().PerSecond()
		st.OfferedRate = st.ConfiguredRate * speeds[l.Policy]
		st.Refilled = float64(n.granted(l)) / float64(crdt.Token)
		st.Quota, st.Drift = l.MostRate() == crdt.Rate{}, n.Drift(l.Name)
		if st.Live == 0 {
			st.CurrentTokens = int64(l.Capacity / crdt.Token)
		}
		for _, counts := range force.CountsOf(l) {
			st.Rejected += counts.Repeated.Load()
		}
		out.Limits = append(out.Limits, *st)
	}
	return out
}

// addTo adds one shard's events.
func (s *shard) addTo(of []LimitStats) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flush(int(s.recent.limit))
	for i := range min(len(s.tally), len(of)) {
		t, st := &s.tally[i], &of[i]
		st.Allowed += t.allowed
		st.Rejected += t.rejected
		st.Backup += t.backup
		st.Overflow += t.overflow
		st.Shadow += t.shadow
		st.NoRoom += t.noRoom
		st.EvictedFull += t.evictedFull
		st.EvictedMemory += t.evictedMemory
	}
}

// add adds one bucket.
func (st *LimitStats) add(b limit.Balance) {
	if !b.IsLive() {
		return
	}
	st.Live++
	if b.IsEmpty() {
		st.Dry++
	}
	st.CurrentTokens += b.Level.Whole()
	st.Used += b.Used.Tokens()
	st.Debt += b.Debt
}
