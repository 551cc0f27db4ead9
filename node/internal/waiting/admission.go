package waiting

import (
	"cmp"
	"slices"
)

const (
	maxUnits  = 4096    // one node's capacity for waiting callers
	unitBytes = 4 << 10 // a request takes one more unit for each unitBytes of its size, so maxUnits bounds memory
)

// room limits how many callers may wait on this node. It has maxUnits units of capacity, and each
// caller uses one or more, depending on the size of its request. Callers with the same queue,
// tenant, source address and priority form a batch. When the room is full, a newcomer can evict the
// newest caller of the largest batch of the lowest priority, if its own batch ranks better: see
// standing and victimFor.
type room struct {
	units   int
	batches map[batchID]*batch
	queues  map[bucket]int // the number of units that each queue uses
}

type batchID struct {
	queue          bucket
	tenant, source string
	priority       int
}

// batch groups the callers with the same queue, tenant, source address and priority.
type batch struct {
	batchID
	callers []*caller // by arrival; never empty
	units   int
}

// seat holds the resources that one caller uses in the room.
type seat struct {
	batchID
	units   int
	hold    func() (release func(), ok bool) // see Options.Hold; nil if the caller has no connection
	release func()                           // nil unless the caller's connection is counted as waiting
	isTaken bool
}

func (s *seat) holdConnection() bool {
	if s.hold == nil {
		return true
	}
	release, ok := s.hold()
	if ok {
		s.release = release
	}
	return ok
}

func (s *seat) releaseConnection() {
	if s.release != nil {
		s.release()
		s.release = nil
	}
}

// standing ranks a batch by its priority, then by the units that it uses, then by the units that
// its queue uses. A lower standing has the better claim to another unit.
type standing struct{ priority, batch, queue int }

func (s standing) compare(o standing) int {
	return cmp.Or(cmp.Compare(s.priority, o.priority), cmp.Compare(s.batch, o.batch), cmp.Compare(s.queue, o.queue))
}

// enter tries to give c its units, and reports whether it succeeded. It also returns the callers
// that it displaced.
func (r *room) enter(c *caller) (displaced []*caller, ok bool) {
	if !c.seat.holdConnection() {
		victim := r.takeConnection(c)
		if victim == nil {
			return nil, false
		}
		r.leave(victim)
		displaced = append(displaced, victim)
	}
	for r.units+c.seat.units > maxUnits {
		victim := r.victimFor(c, false)
		if victim == nil {
			c.seat.releaseConnection()
			return displaced, false
		}
		r.leave(victim)
		displaced = append(displaced, victim)
	}
	id := c.seat.batchID
	if r.batches[id] == nil {
		r.batches[id] = &batch{batchID: id}
	}
	r.batches[id].callers = append(r.batches[id].callers, c)
	r.count(id, c.seat.units)
	c.seat.isTaken = true
	return displaced, true
}

// takeConnection gives c the slot for a waiting connection that another caller holds, and returns
// that caller, or nil if none can be displaced. If c's source address has reached its own limit,
// only a caller from the same address can make room.
func (r *room) takeConnection(c *caller) *caller {
	for _, sameSource := range []bool{false, true} {
		victim := r.victimFor(c, sameSource)
		if victim == nil {
			continue
		}
		victim.seat.releaseConnection()
		if c.seat.holdConnection() {
			return victim
		}
		victim.seat.holdConnection()
	}
	return nil
}

// victimFor returns the caller that c may displace: the newest one in the batch with the worst
// standing. It returns nil if c's standing is no better. The first caller of a queue may even
// displace one with a higher priority, because its own bucket may be idle.
func (r *room) victimFor(c *caller, sameSource bool) *caller {
	var worst *batch
	var theirs standing
	for _, b := range r.batches {
		if sameSource && b.source != c.seat.source {
			continue
		}
		if s := (standing{b.priority, b.units, r.queues[b.queue]}); worst == nil || s.compare(theirs) > 0 {
			worst, theirs = b, s
		}
	}
	if worst == nil {
		return nil
	}
	ours := standing{c.seat.priority, c.seat.units, c.seat.units + r.queues[c.seat.queue]}
	if b := r.batches[c.seat.batchID]; b != nil {
		ours.batch += b.units
	}
	opensQueue := r.queues[c.seat.queue] == 0 && theirs.queue > ours.queue
	if ours.compare(theirs) >= 0 && !opensQueue {
		return nil
	}
	return worst.callers[len(worst.callers)-1]
}

// leave frees a caller's units, unless it was displaced.
func (r *room) leave(c *caller) {
	if !c.seat.isTaken {
		return
	}
	c.seat.isTaken = false
	c.seat.releaseConnection()
	b := r.batches[c.seat.batchID]
	at := slices.Index(b.callers, c)
	b.callers = slices.Delete(b.callers, at, at+1)
	r.count(b.batchID, -c.seat.units)
}

func (r *room) count(id batchID, units int) {
	r.units += units
	r.batches[id].units += units
	r.queues[id.queue] += units
	if r.batches[id].units == 0 {
		delete(r.batches, id)
	}
	if r.queues[id.queue] == 0 {
		delete(r.queues, id.queue)
	}
}
