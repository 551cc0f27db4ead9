package limiter

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/store"
)

// A ban is a limit with count_when. Deciding and counting are separate steps for it: a take only
// reads its bucket, and package decision counts the request afterwards, if at all. Both steps
// ignore the tokens that a partition withholds, or a small quota would ban keys that have done nothing.

// isBan reports whether the ask is decided by decideBan.
func (a *Ask) isBan() bool { return a.Limit.CountWhen != nil && !a.Blocked && !a.Exempt }

// decideBan denies a key that has no token left or is locked out. It takes nothing, and creates no
// bucket. The first denial starts the lockout, whatever the other limits of the request say. The
// caller holds no shard's lock.
func (n *Limiter) decideBan(a *Ask) {
	n.readBan(a)
	l := a.Limit
	if a.Allowed || l.Shadow {
		return
	}
	if l.Locks == nil || a.Report || l.Effective() == 0 {
		return
	}
	if a.LockedFor == 0 {
		n.startLockout(a, a.ResetAfter)
	}
	if a.ResetAfter != api.Never {
		n.noteRetry(a, a.ResetAfter)
	}
}

// readBan sets the decision of an ask from its bucket and its lockout, and changes neither.
func (n *Limiter) readBan(a *Ask) {
	b := n.store.Open(a.Limit, a.Key, store.Find)
	l, level := a.Limit, a.Limit.Effective()-a.Limit.Withheld
	if b.Bucket != nil {
		l = b.Limit
		level = b.LevelAt(&l.Definition, l.Reading())
	}
	b.Close()
	a.Decision = Decision{Limit: l, Level: level}
	a.LockedFor, _ = n.lockout(l, a.Key)
	a.Allowed = a.LockedFor == 0 && hasToken(l, level)
	if a.Allowed || l.Shadow {
		return
	}
	n.waitFor(&a.Decision, a.Key)
	if a.LockedFor > 0 {
		a.waitForLockout()
	}
}

func hasToken(l *Limit, level crdt.Milli) bool { return level+l.Withheld+l.Early >= crdt.Token }

// Count counts one request in a limit with count_when, unless the key is exempt, a trusted
// proxy or banned. It reports whether it did. The cause is logged if that starts a ban.
func (n *Limiter) Count(l *Limit, key string, cause denials.Cause) bool {
	if l.Exempts(key) || n.MayCharge(l) != nil {
		return false
	}
	if n.isProxy(l, key) {
		if !n.saidProxy.Swap(true) {
			n.cfg.Logger.Warn("count_when: not counting a request whose client is in trusted_proxies; a proxy must send X-Forwarded-For", "limit", l.Name)
		}
		return false
	}
	return n.chargeBan(l.For(key), key, 1, cause) > 0
}

// isProxy reports whether banning a bucket's address or network would ban a trusted proxy.
func (n *Limiter) isProxy(l *Limit, bucket string) bool {
	var room [key.MaxParts]string
	return n.proxies.Overlaps(key.NetworkIn(l.KeySpec, key.Split(len(l.Keys), bucket, room[:0])))
}

// ChargeBan charges a limit with count_when. The request is logged if that starts a ban.
func (n *Limiter) ChargeBan(l *Limit, key string, tokens int64, request denials.Request) {
	if !l.Exempts(key) {
		n.chargeBan(l.For(key), key, min(tokens, crdt.MaxUsed), denials.Cause{By: denials.ByCharge, Request: request})
	}
}

// chargeBan adds tokens to the usage of a ban, up to its capacity. It does nothing while the ban
// denies the key, so that the ban ends when its Retry-After says. Without memory for the bucket, it
// uses no overflow bucket, which would ban other keys. It returns what it has added.
func (n *Limiter) chargeBan(l *Limit, key string, tokens int64, cause denials.Cause) (charged crdt.Milli) {
	n.start.Use()
	if lockedFor, _ := n.lockout(l, key); lockedFor > 0 {
		return 0
	}
	b := n.store.Open(l, key, store.Create)
	if b.Bucket == nil {
		b.Close()
		n.cfg.Dropped.Record(dropped.ChargeNoMemory, "limit", l.Name)
		return 0
	}
	l = b.Limit
	r := l.Reading()
	level := b.LevelAt(&l.Definition, r)
	if hasToken(l, level) {
		charged = min(crdt.Milli(tokens)*crdt.Token, max(crdt.Token, level+l.Withheld))
	}
	if n.start.IsLoading() && !hasToken(l, level-charged) { // the customer's plan may not have arrived, so no ban starts
		charged = 0
	}
	if charged > 0 {
		b.Advance(&l.Definition, r)
		b.DiscardSurplus()
		b.Charge(&l.Definition, r, charged, b.OwnSlot())
		b.Count(store.Counted)
	}
	b.Close()
	if charged > 0 && l.Locks != nil {
		n.endWait(l, key)
	}
	if charged > 0 && !hasToken(l, level-charged) {
		n.denials.RecordBan(l, key, cause)
	}
	return charged
}
