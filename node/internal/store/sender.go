package store

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

// fewUses is how many more uses of the same size a bucket must have room for, or its change is
// urgent. It exceeds what three nodes can allow between two rounds if requests are a millisecond apart.
const fewUses = 64

// NoteUse is called after a local change has been marked for gossip. used is the amount that it has
// taken or returned, and left is the level without that amount. If that is little, gossip is woken,
// so that the next request gets the right answer from any node in the region. NoteUse does not wait.
func (s *Store) NoteUse(used, left crdt.Milli) {
	if used > 0 && left/fewUses < used && s.draft == nil {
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

	// The times of the present Drain and of the oldest change of the present Pack, counted from
	// epoch. 0 means that they are unknown.
	drainedAt, since time.Duration
	isFlush          bool // the present Drain is between two rounds

	stepsAt time.Duration // the drainedAt of the last look for doubtful steps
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
}

// BeginPack says that the peer of the next calls of Pack has all changes that were drained before
// since, unless that is zero.
func (s *Sender) BeginPack(since time.Time) {
	s.since = 0
	if !since.IsZero() && !s.epoch.IsZero() {
		s.since = max(0, since.Sub(s.epoch))
	}
}
