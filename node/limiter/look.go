package limiter

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/store"
)

// SlotInfo is one writer's part of a bucket.
type SlotInfo struct {
	Node, Writer    string
	Taken, Credited crdt.Milli
}

// Bucket is what Look sees.
type Bucket struct {
	Limit       *Limit
	Level, Used crdt.Milli
	Debt        crdt.Milli // used beyond the capacity
	ToppedUp    crdt.Milli // what may be used beyond it in this window
	Slots       []SlotInfo
	LockedFor   time.Duration // what is left of a lockout
	LockoutStep int           // of the last lockout in the limit's list, counted from 1; 0: the next one is the first
}

// Look reads a bucket without taking. A key that was never met has a full bucket.
func (n *Limiter) Look(limit, key string) (Bucket, error) {
	a, err := n.askBucket(limit, key, 1)
	if err != nil {
		return Bucket{}, err
	}
	return n.LookAt(a.Limit, a.Key), nil
}

// LookAt is Look, of the bucket that has this key.
func (n *Limiter) LookAt(l *Limit, key string) Bucket {
	r := l.Reading()
	b := crdt.NewBucket(r)
	here := n.store.Open(l, key, store.Find)
	if here.Bucket != nil {
		l, b = here.Limit, here.Clone()
		b.Advance(&l.Definition, r)
	} else if !l.Sized() {
		l = l.For(key)
	}
	here.Close()
	lockedFor, step := n.lockout(l, key)
	now := l.BalanceOf(&b, r)
	return Bucket{Limit: l, Level: now.Level, Used: now.Used, Debt: now.Debt, ToppedUp: max(l.ToppedUp(), b.ToppedUp()),
		Slots: slotInfo(n.cfg.View(), b.Slots()), LockedFor: lockedFor, LockoutStep: step}
}

// Predict returns the answer that a take of one token would get from a bucket that was just read. It takes nothing, counts nothing, and starts
// no lockout. Its RetryAfter has no random part. It is for use within this module.
func (n *Limiter) Predict(b *Bucket, key string) Ask {
	l := b.Limit
	a := Ask{Key: key, Decision: Decision{Limit: l, Cost: 1, Level: b.Level, Blocked: l.Blocked(key) != nil}}
	switch {
	case a.Blocked:
	case l.Then != "" && !l.Exempts(key):
		n.predictChain(&a)
		return a
	case l.Unlimited || l.Exempts(key):
		a.Allowed = true
	case l.Strict && (n.cfg.Coordinator == nil || !n.cfg.Coordinator.Available()):
		a.Allowed, a.Undecided = l.Shadow, !l.Shadow
	case l.Shadow:
		a.Allowed = true
	case l.Effective() == 0:
	case b.LockedFor > 0:
		a.LockedFor = b.LockedFor
	default:
		a.Allowed = a.Level+l.Early >= crdt.Token || n.backupActive(l) && n.store.BackupLevel(l, key) >= crdt.Token
	}
	if !a.Allowed {
		n.waitFor(&a.Decision, key)
		if a.LockedFor > 0 {
			a.waitForLockout()
		}
		a.RetryAfter = a.ResetAfter
	}
	return a
}

// slotInfo names the slots' writers as far as the roster knows them.
func slotInfo(v *gossip.View, slots []crdt.Slot) []SlotInfo {
	infos := make([]SlotInfo, 0, len(slots))
	for _, s := range slots {
		if s.IsNote() {
			continue
		}
		info := SlotInfo{Node: "?", Writer: fmt.Sprintf("%016x", uint64(s.Writer)), Taken: crdt.Milli(s.N), Credited: crdt.Milli(s.P)}
		if s.SlotID == crdt.Discarded {
			info.Writer = "discarded"
		} else if s.Writer == 0 && s.Opener() == s.SlotID {
			info.Writer = "compacted"
		} else if serial := s.Opener().Serial; serial != s.Serial {
			info.Writer += ".topup"
		} else if serial > 1 {
			info.Writer += fmt.Sprintf(".%d", serial)
		}
		if s.Writer.Tag() == crdt.NodeTag(v.Self) {
			info.Node = v.Self
		}
		for i := range v.Known {
			if crdt.NodeTag(v.Known[i].Node) == s.Writer.Tag() || crdt.Writer(v.Known[i].Writer).Tag() == s.Writer.Tag() {
				info.Node = v.Known[i].Node
			}
		}
		infos = append(infos, info)
	}
	return infos
}
