package limiter

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/store"
)

// SlotInfo describes what one writer, which is a node between two of its restarts, has taken from
// and credited to a bucket.
type SlotInfo struct {
	Node, Writer    string
	Taken, Credited crdt.Milli
}

// Bucket is a snapshot of a bucket's state, as returned by Look.
type Bucket struct {
	Limit       *Limit
	Level, Used crdt.Milli
	Debt        crdt.Milli // the usage beyond the capacity and the top-ups
	ToppedUp    crdt.Milli // the sum of the top-ups in the current window
	Slots       []SlotInfo
	LockedFor   time.Duration // the remaining duration of a lockout
	LockoutStep int           // position of the last lockout in the limit's list, from 1; 0 if none is remembered
}

// LookAt returns the state of a bucket without taking any tokens. The key must be normalized. An
// unknown key is reported as a full bucket.
func (n *Limiter) LookAt(l *Limit, key string) Bucket {
	r := l.Reading()
	b := crdt.NewBucket(r)
	here := n.store.Open(l, key, store.Find)
	if here.Bucket != nil {
		l = here.Limit
		r = l.Reading()
		b = here.Clone()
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

// Predict returns the decision that a take of one token would get from b, a bucket that was just
// read. It takes no tokens, updates no counters, and starts no lockout. The result's RetryAfter has
// no random part.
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
	case l.Effective() == 0 || b.LockedFor > 0:
		a.LockedFor = b.LockedFor
	case l.CountWhen != nil:
		a.Allowed = hasToken(l, a.Level)
	default:
		a.Allowed = a.Level+l.Early-n.heldRoom(l, key) >= crdt.Token || n.backupActive(l) && n.store.BackupLevel(l, key) >= crdt.Token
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

// slotInfo describes the slots that hold tokens. It resolves each writer to a node name from the
// gossip view, or to "?" if the node is unknown.
func slotInfo(v *gossip.View, slots []crdt.Slot) []SlotInfo {
	infos := make([]SlotInfo, 0, len(slots))
	for _, s := range slots {
		if s.IsNote() {
			continue
		}
		writer := hex.EncodeToString(binary.BigEndian.AppendUint64(nil, uint64(s.Writer))) // fmt would slow down an export
		info := SlotInfo{Node: "?", Writer: writer, Taken: crdt.Milli(s.N), Credited: crdt.Milli(s.P)}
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
