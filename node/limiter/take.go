package limiter

import (
	"errors"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
)

// Decision is the answer to a take or a credit.
type Decision struct {
	Allowed    bool
	Backup     bool   // served by the backup bucket
	Shared     bool   // served by an overflow bucket
	Untaken    bool   // refused by a limit in shadow mode, and so allowed; a quota counts the cost nevertheless
	Blocked    bool   // refused because its customer is blocked, whatever is left
	Exempt     bool   // allowed without taking, as the limit exempts the address
	TooLarge   bool   // the cost exceeds the capacity
	Undecided  bool   // denied by a strict limit that has no coordinator, or no memory for the bucket
	Limit      *Limit // in force
	Cost       int64  // tokens
	Level      crdt.Milli
	RetryAfter time.Duration // until the cost fits; 0 when allowed, api.Never if it never does
	ResetAfter time.Duration // until the cost fits, again if it was taken; 0 when it fits now
	LockedFor  time.Duration // what is left of a lockout, which denies the take
}

// want is what has to be left for a take. A cost of 0 asks whether there is a token.
func (d *Decision) want() crdt.Milli { return crdt.Milli(max(1, d.Cost)) * crdt.Token }

// capCost reduces a cost that is above the largest capacity to one token more than that. It is still refused, and cannot overflow.
func (d *Decision) capCost() { d.Cost = min(d.Cost, int64(crdt.MaxCapacity/crdt.Token)+1) }

// Never tells whether waiting is of no use: the cost is more than the limit ever has, or what was used never comes back.
func (d *Decision) Never() bool {
	return d.TooLarge || d.Cost > d.Limit.Effective().Whole() && !d.Limit.Expires() || d.RetryAfter == api.Never
}

// WarnsAt is the largest share in the limit's warn_at, in percent, of which more is used; 0: none.
func (d *Decision) WarnsAt() (share uint8) { return d.Limit.WarnsAt(d.Level) }

// Warns tells whether more is used than the lowest of these shares.
func (d *Decision) Warns() bool { return d.WarnsAt() > 0 }

// ErrUnknownLimit is wrapped by the answer to a limit that is not in force.
var ErrUnknownLimit = errors.New("unknown limit")

// pass allows a take that takes nothing.
func (d *Decision) pass() { d.Allowed, d.Level = true, d.Limit.Capacity-d.Limit.Withheld }

// rememberEvery: a shard remembers one refusal of so many, as it costs a third of a take. A client that hammers an empty bucket soon has its own.
const rememberEvery = 32

// TryTake is the fast path of Draw for one bucket. It reads the customer's plan and block from the bucket, where they are cached, and does no
// I/O, reads no system clock, and allocates nothing for a known key. It returns false, having done nothing, if the take is not plain
// (Limit.Plain), its cost exceeds the customer's own capacity, or there is no memory for its bucket.
//
// It fills in d, which has the limit and the cost, because a Decision is too large to be returned in registers.
func (n *Limiter) TryTake(d *Decision, key string) bool {
	if !d.Limit.Plain(d.Cost) {
		return false
	}
	l, r, hash := d.Limit, d.Limit.Reading(), n.table.hash(key)
	s := n.table.shard(hash)
	if s.refused.Is(hash) {
		if left, known := s.refused.Left(&s.mu, l, hash, r); known && left+l.Early < d.want() {
			d.Level = left
			l.Repeated.Add(1)
			n.waitFor(d, key)
			return true
		}
	}
	s.mu.LockToLook()
	b := s.find(hash, l.ID, key)
	if b.entry == nil {
		if b = n.table.create(s, l, r, key); b.entry == nil {
			b.unlock()
			return false
		}
	}
	if l.Varies() {
		own, blocked := b.of(l)
		if own != l && !blocked && d.want() > own.Capacity {
			b.unlock()
			return false
		}
		d.Limit, d.Blocked = own, blocked
	}
	n.note(d, b, n.draw(d, b, r))
	if d.Allowed {
		s.mu.Forget()
	} else if s.recent.rejected%rememberEvery == 0 && !d.Blocked && d.Limit == l && l.Backup == nil {
		s.refused.Remember(&s.mu, l, hash, r, b.customer.Asked, d.Level)
	}
	b.unlock()
	if d.Untaken {
		n.countExcess(d, key)
	}
	if d.mayWait() {
		n.waitFor(d, key)
	}
	return true
}

// draw takes from a bucket at reading r, or from its backup bucket if that is empty, and returns what has to be sent to peers. Caller holds the
// shard's lock, here and for note.
func (n *Limiter) draw(d *Decision, b row, r crdt.Instant) dirty {
	l := d.Limit
	if d.Blocked {
		return clean
	}
	if b.Discard() {
		b.touch(dirtyBucket)
	}
	want := d.want()
	slots, rested := len(b.Slots()), r-b.Touched > l.Idle/2 // peers may have evicted a bucket that nobody used for so long
	if d.Level, d.Allowed = b.Take(&l.Definition, r, want, n.table.slot()); !d.Allowed {
		if l.Unlimited { // it has counted all that it can
			d.Allowed, d.Exempt = true, true
		} else if l.Backup != nil {
			n.takeBackup(d, b)
		}
		return clean
	}
	switch {
	case rested:
		return dirtyBucket
	case len(b.Slots()) != slots:
		return dirtyNewSlot
	}
	return dirtySlot
}

// note counts an answer, and sees to it that the next round of gossip tells what is new. A limit in shadow mode
// allows everything in the end.
func (n *Limiter) note(d *Decision, b row, what dirty) {
	switch i, s := d.Limit.Index, b.shard; {
	case what != clean:
		b.touch(what)
		if limit.IsOverflow(b.key) {
			s.tallyOf(i).overflow++
		} else {
			s.counting(i).allowed++
		}
	case d.Exempt:
	case d.Backup:
		s.tallyOf(i).backup++
	case d.Limit.Shadow && !d.Blocked:
		s.tallyOf(i).shadow++
		d.Allowed, d.Untaken = true, true
	default:
		s.counting(i).rejected++
		if d.Undecided {
			s.tallyOf(i).noRoom++
		}
	}
}
