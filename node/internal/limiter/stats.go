package limiter

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter/hotkeys"
	"github.com/openclaw/edge/node/internal/store"
)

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

	// CurrentTokens, Live and Dry as requests to this limit find them: with the quotas that follow it in a spending chain.
	SpendableTokens     int64
	ChainLive, ChainDry int

	Allowed, Rejected, Backup, Overflow, Shadow uint64 // takes by result
	NoRoom                                      uint64 // of Rejected: new keys that found no room
	Counted                                     uint64 // requests that count_when has counted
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
	speeds, force := n.refill.Speeds(), n.store.InForce()
	tallies, invalid, noMemory := n.store.Tallies(force)
	out, of := Stats{Impossible: invalid, NotKept: noMemory}, make([]LimitStats, force.Names())
	chains := newChainTotals(force)
	addBucket := func(b *store.Handle, now limit.Balance) {
		of[b.Limit.Index].add(now)
		chains.add(n.store, b)
	}
	n.survey(force, addBucket, func(l *Limit, _ string, _ time.Duration) { of[l.Index].Locked++ })
	addRunning := func(name, key string, calls int64) {
		if l := force.Find(name); l != nil && l.InFlight {
			running := crdt.Milli(calls) * crdt.Token
			of[l.Index].add(limit.Balance{Level: l.For(key).Capacity - running, Used: running})
		}
	}
	if n.cfg.EachRunningKey != nil {
		n.cfg.EachRunningKey(addRunning)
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
		chains.fill(st, l)
		t := &tallies[l.Index]
		st.Allowed, st.Backup, st.Overflow, st.Shadow = t[store.Allowed], t[store.Backup], t[store.Overflow], t[store.Shadow]
		st.Rejected, st.NoRoom = t[store.Denied]+t[store.Blocked]+t[store.NoRoom], t[store.NoRoom]
		st.EvictedFull, st.EvictedMemory = t[store.EvictedFull], t[store.EvictedMemory]
		st.Counted = t[store.Counted]
		out.Limits = append(out.Limits, *st)
	}
	return out
}

// survey visits the buckets of the current windows, and the keys that are locked out. Both functions run under the lock of a shard.
func (n *Limiter) survey(force *limit.InForce, bucket func(*store.Handle, limit.Balance), locked func(l *Limit, key string, left time.Duration)) {
	owners := map[uint32]*Limit{} // by their series, and by that of their Locks
	for _, l := range force.All {
		if owners[l.Series] = l; l.Locks != nil && !l.Shadow {
			owners[l.Locks.Series] = l
		}
	}
	passedOn := n.passedOn(force.All)
	n.store.Each(false, func(b *store.Handle) {
		switch l := owners[b.Limit.Series]; {
		case l == nil:
		case l.Series == b.Limit.Series:
			now := b.Limit.BalanceOf(b.Bucket, l.Reading())
			if now.Debt > 0 {
				now.Debt = max(0, now.Debt-passedOn[l.Series][b.Key()])
			}
			bucket(b, now)
		case lockoutLeft(b) > 0 && !isVoid(l, b) && (l.Sized() || !l.For(b.Key()).Unlimited):
			locked(l, b.Key(), lockoutLeft(b))
		}
	})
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

// TopWindow is how long GET /v1/top counts. Less would make a key with a few takes a second a
// matter of luck.
const TopWindow = time.Second

// Top looks at all buckets, waits for a window, looks again and ranks. It holds 16 bytes
// a bucket meanwhile, and each lock for a stride, as a scrape does.
//
// Why not count on the hot path: a counter a bucket would be a third cache line of each, and a
// Space-Saving sketch a second lock, though the slots already say what was taken, and say it for
// the whole cluster. The price: takes that were refused leave no trace in a bucket, so a client
// that hammers a dry bucket shows with what refill lets it have. A key met within the window, or
// whose slots a new generation emptied, is ranked as hot from the next window on.
func (n *Limiter) Top(wait func()) *Top {
	began, takenSince := time.Now(), n.store.Census()
	wait()
	t := hotkeys.New(time.Since(began))
	n.survey(n.store.InForce(), func(b *store.Handle, now limit.Balance) { t.Rank(b.Limit, b.Key(), now, takenSince(b)) }, t.AddLocked)
	return t
}
