package limiter

import (
	"cmp"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/store"
)

// banBatch is how many keys EachBan holds at once. It describes them between two parts of its scan,
// because that opens other buckets.
const banBatch = 1000

// EachBan visits the keys that are banned or locked out by one of the limits. It scans the table
// once, or not at all if no such key can exist.
func (n *Limiter) EachBan(limits []*Limit, visit func(*Limit, api.Ban)) {
	type candidate struct {
		bucketOf
		isLockout bool
	}
	scanned, owners := banSeries(limits)
	var batch []candidate
	collect := func(b *store.Handle) bool {
		if len(batch) == banBatch {
			return false
		}
		l := owners[b.Limit.Series]
		if isLockout := l.Series != b.Limit.Series; denies(b, isLockout) {
			batch = append(batch, candidate{bucketOf{l, b.Key()}, isLockout})
		}
		return true
	}
	for from, more := uint32(0), len(scanned) > 0; more; more = from != 0 {
		batch = batch[:0]
		from = n.store.Select(scanned, from, collect)
		for _, c := range batch {
			a := n.askBanned(c.limit, c.key)
			isDuplicate := c.isLockout != (a.LockedFor > 0) // a key with both buckets is listed for its lockout
			if !a.Allowed && !isDuplicate && !c.limit.Exempts(c.key) {
				visit(c.limit, n.describeBan(&a))
			}
		}
	}
}

// banSeries returns the bans and the hidden lockout limits that have buckets, and the configured
// limit of each. Both are indexed by series.
func banSeries(limits []*Limit) (scanned, owners map[uint32]*Limit) {
	scanned, owners = map[uint32]*Limit{}, map[uint32]*Limit{}
	for _, l := range limits {
		if l.CountWhen != nil && l.Held.Load() > 0 {
			scanned[l.Series], owners[l.Series] = l, l
		}
		if l.Locks != nil && l.Locks.Held.Load() > 0 {
			scanned[l.Locks.Series], owners[l.Locks.Series] = l.Locks, l
		}
	}
	return scanned, owners
}

// denies reports whether the bucket of a lockout or a ban denies its key.
func denies(b *store.Handle, isLockout bool) bool {
	if isLockout {
		return lockoutLeft(b) > 0
	}
	return !hasToken(b.Limit, b.LevelAt(&b.Limit.Definition, b.Limit.Reading()))
}

// askBanned is readBan for a key of the list. For a caller-sized limit it reads only the lockout,
// as the bucket depends on the next request's rate.
func (n *Limiter) askBanned(l *Limit, key string) Ask {
	a := Ask{Key: key, Decision: Decision{Limit: l}}
	if l.Sized() {
		a.LockedFor, _ = n.lockout(l, key)
		a.waitForLockout()
		return a
	}
	a.Limit = l.For(key)
	n.readBan(&a)
	return a
}

func (n *Limiter) describeBan(a *Ask) api.Ban {
	l := a.Limit
	ban := api.Ban{Limit: l.Name, Key: a.Key, State: "banned"}
	if l.Shadow {
		ban.State = "shadow"
		return ban
	}
	if l.CountWhen == nil {
		ban.State = "locked"
	}
	if a.ResetAfter == api.Never {
		return ban
	}
	wait := max(a.ResetAfter, n.pendingLockout(a))
	ban.LockoutPending = wait > a.ResetAfter
	ban.Until = new(n.Now().Add(wait).Round(time.Second).UTC())
	return ban
}

// pendingLockout returns the length of the lockout that the denial of an ask would start, or 0.
func (n *Limiter) pendingLockout(a *Ask) time.Duration {
	l := a.Limit
	if l.Locks == nil || a.LockedFor > 0 {
		return 0
	}
	b := n.store.Open(l.Locks, a.Key, store.Find)
	defer b.Close()
	return nextLockout(l, cmp.Or(b.Bucket, new(crdt.Bucket)), l.Locks.Reading(), a.ResetAfter)
}
