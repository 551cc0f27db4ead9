package store

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// fewUses is how many more uses of the same size a bucket must have room for, or its change is urgent. It exceeds what three nodes can allow between
// two rounds if requests are a millisecond apart.
const fewUses = 64

// NoteUse is called after a local change has been marked for gossip. used is the amount that it has taken or returned, and left is the level without that
// amount. If that is little, gossip is woken, so that the next request gets the right answer from any node in the region. NoteUse does not wait.
func (s *Store) NoteUse(used, left crdt.Milli) {
	if s.isUrgent(used, left) {
		s.wakeGossip()
	}
}

func (s *Store) isUrgent(used, left crdt.Milli) bool {
	return used > 0 && left/fewUses < used && s.draft == nil
}

// wakeOrDefer is called after an urgent take or charge has been marked for gossip.
//
// In a busy limit, a bucket's first one in a round waits, because most keys get no second one. That needs half of the capacity to be left, and room for
// every other node of the region to do the same, and for one more take. That one is sent at once, and the peers respond with theirs; see noteMerge.
func (s *Store) wakeOrDefer(b row, l *Limit, used, left crdt.Milli) {
	mayWait := !b.is(deferred) && left >= l.Capacity/2 && int64(left/used) >= s.regionSize.Load()
	if mayWait && !s.firstTakes[l.Index%len(s.firstTakes)].allow(s.cfg.Refill.Local.Load()) {
		b.flags |= deferred
		return
	}
	s.wakeGossip()
}

// firstTakeBudget is how many takes of a limit are sent at once although they could wait. That lets another node refund them right away.
type firstTakeBudget struct{ fullAt atomic.Int64 }

const (
	firstTakeEvery = int64(100 * time.Millisecond)
	firstTakeBurst = 200
)

// allow spends one take of the budget. Concurrent calls may spend the same one.
func (b *firstTakeBudget) allow(now int64) bool {
	fullAt := max(now, b.fullAt.Load())
	if fullAt-now >= firstTakeBurst*firstTakeEvery {
		return false
	}
	b.fullAt.Store(fullAt + firstTakeEvery)
	return true
}

// noteMerge is called when another copy has added something to a bucket.
func (s *Store) noteMerge(b row) {
	s.resave(b)
	if b.is(deferred) {
		s.wakeGossip()
	}
}

// wakeGossip is apart from NoteUse so that the compiler inlines that.
func (s *Store) wakeGossip() {
	select {
	case s.urgent <- struct{}{}:
	default:
	}
}

// Sender tells the Collection that gossip uses about gossip's time. Only gossip's goroutine calls it.
type Sender struct {
	store *Store
	epoch time.Time // just before the first drain

	// The times of the present Drain and of the oldest change of the present Pack, counted from epoch. 0 means that they are unknown.
	drainedAt, since time.Duration
	isFlush          bool // the present Drain is between two rounds
}

func (c *Collection) ownSender() *Sender { return &c.sender }

// SenderOf returns the Sender of a value that embeds a Collection.
func SenderOf(c interface{ ownSender() *Sender }) *Sender { return c.ownSender() }

// Urgent returns the channel on which NoteUse wakes gossip.
func (s *Sender) Urgent() <-chan struct{} { return s.store.urgent }

// BeginDrain describes the next calls of Drain.
func (s *Sender) BeginDrain(now time.Time, isRound bool) {
	if s.epoch.IsZero() {
		s.epoch = now.Add(-1)
	}
	s.drainedAt, s.isFlush = now.Sub(s.epoch), !isRound
	if isRound {
		s.store.regionSize.Store(regionSize(s.store.cfg.View()))
	}
}

// regionSize counts the members in this node's region, including itself.
func regionSize(v *gossip.View) (count int64) {
	self := slices.IndexFunc(v.Members, func(m gossip.Member) bool { return m.Node == v.Self })
	for i := range v.Members {
		if self < 0 || v.Members[i].Region == v.Members[self].Region {
			count++
		}
	}
	return count
}

// BeginPack says that the peer of the next calls of Pack has all changes that were drained before since, unless that is zero.
func (s *Sender) BeginPack(since time.Time) {
	s.since = 0
	if !since.IsZero() && !s.epoch.IsZero() {
		s.since = max(0, since.Sub(s.epoch))
	}
}
