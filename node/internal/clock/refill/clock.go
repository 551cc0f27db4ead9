// Package refill is the refill clock: buckets are refilled up to its reading.
//
// Each node runs a clock of its own, tells the others its reading, and goes on from the largest one that it hears. So it does not
// matter how many nodes refill a bucket. While members are missing, the clocks run slower: all sides of a partition together
// refill no more than the rate. (Under open, each side refills in full.) When everybody is back, the clocks catch up with real time.
//
//	authority.go  which members this node reaches, and how fast its clocks may run
//	replace.go    how a new member takes over the vote of a dead one
//	clock.go      the clocks, and the readings that takes see
//	interpolate.go  readings between ticks
//	steady.go     the clock of strict limits
//	header.go     what nodes tell each other
//	saved.go      what disk and stores keep
//	header_parts.go  a header that the previous release can send
package refill

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/steady"
)

const (
	maxSides = 3 // other sides of a partition that count under open. Nobody can tell how many there are, so each silent member counts as one

	// maxAhead is how far a reading may be ahead of this node's. A smaller jump is harmless: it refills each bucket once, and all
	// nodes go on from there. But readings must not run out.
	maxAhead = crdt.Instant(10 * 365 * 24 * time.Hour)
)

// Config is set before the first use.
type Config struct {
	Lease            time.Duration // how long a silent peer counts as reachable
	MaxExtrapolation time.Duration // how long a peer may be silent before the clocks slow down
	MaxInterpolation time.Duration // how long Interpolate runs on after a tick; 0: it equals Reading
}

// Clock is this node's refill clocks, one for each policy. Tick moves them. At a start, so do Restore and Resume.
type Clock struct {
	Config
	Shown  [crdt.Policies]atomic.Int64 // the readings as takes see them; they never fall
	Steady atomic.Int64                // the reading for strict limits
	Local  atomic.Int64                // ns of this process's monotonic clock, for backups
	State  atomic.Pointer[Authority]
	Paused atomic.Bool  // by the operator: what takes see stands still, the clocks go on
	Voters atomic.Int64 // gossip.voters: how many voters the cluster is meant to have; 0: unknown

	stopping, leaving atomic.Bool            // see Stop
	steady            *steady.Clock          // moves Steady
	anchor            atomic.Pointer[anchor] // see Interpolate

	mu         sync.Mutex // guards what follows; takes never lock it
	reading    crdt.Readings
	target     crdt.Readings    // where the clocks go when all are back: real time, and under open what other sides have refilled
	otherSides crdt.Instant     // the part of target[Open] that other sides have refilled
	heard      crdt.Readings    // the largest that anybody told
	informed   bool             // by a peer: its reading is known
	peers      map[string]*peer // the members, this node included
	roster     uint64           // fingerprint of the list that peers is of
	rejoins    int              // View.Rejoins of that list
	ticked     time.Time
	missingAt  time.Time // when a member was last missing
	saved      saved
	stored     pastReading // of the quorum clock in the newest saved data, until StartSteady
	stopped    pastReading // of Steady, as the previous run saved it, until StartSteady
	stoppedAt  time.Time   // the time of that, as the nodes agreed on it
	ranUntil   time.Time   // see noteAbsence
	replacing
}

// New is a clock that has never run.
func New(cfg Config) *Clock {
	r := &Clock{Config: cfg}
	r.steady = steady.New(steady.Config{Shown: &r.Steady, Paused: &r.Paused, Max: maxSteady})
	r.Restore(Saved{})
	return r
}

// Reading is the reading of a policy's clock as takes see it.
func (r *Clock) Reading(p crdt.Policy) crdt.Instant { return crdt.Instant(r.Shown[p].Load()) }

// Readings is those of all policies.
func (r *Clock) Readings() (c crdt.Readings) {
	for p := range c {
		c[p] = r.Reading(crdt.Policy(p))
	}
	return c
}

// RefillStopped tells whether this node may not refill limits of policy p now, as it has no majority.
func (r *Clock) RefillStopped(p crdt.Policy) bool { return r.State.Load().Speeds[p] == 0 }

// Tick moves the clocks. It tells whether their speed has changed.
func (r *Clock) Tick(now time.Time, v *gossip.View) (changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ticked.IsZero() {
		r.ticked = now
	}
	passed := max(0, now.Sub(r.ticked))
	r.ticked = now
	r.Local.Add(int64(passed))
	a := r.authority(now, v)
	before := r.State.Swap(a)
	if a.stance.Epoch != before.stance.Epoch && a.shareless() != before.shareless() {
		r.dropOtherSides()
	}
	if a.Members > 0 { // the time spent looking for a cluster must not be caught up after founding one
		r.advance(a, passed)
	}
	r.follow(a)
	if !a.complete {
		r.missingAt = now
	}
	if now.Sub(r.missingAt) >= r.MaxExtrapolation/2 { // some rounds of gossip later the others' takes are known, which this refill pays for
		r.catchUpWithTarget()
		r.otherSides = 0
	}
	r.show()
	r.steady.Estimate(r.target[crdt.Quorum])
	r.setAnchor(now)
	return a.Speeds != before.Speeds
}

// advance moves the clocks by the time that has passed, at their speeds.
func (r *Clock) advance(a *Authority, passed time.Duration) {
	for p, speed := range a.Speeds {
		r.reading[p] += crdt.Instant(float64(passed) * speed)
		r.target[p] += crdt.Instant(passed)
	}
	others := crdt.Instant(passed) * crdt.Instant(min(a.stopped.len(), maxSides))
	r.target[crdt.Open] += others
	r.otherSides += others
}

// follow moves the clocks on to the largest reading of the peers that hear this node. A peer that does not hear this node does not learn what is
// taken here either, so only that peer may spend the time in its reading. (Call it after advance: readings from peers are older than now.)
func (r *Clock) follow(a *Authority) {
	for i := range a.Members {
		if told := r.peers[a.view.Members[i].Node].report.reading; a.recent.Has(i) && told != (crdt.Readings{}) {
			r.reading.Join(told)
			r.informed = true
		}
	}
	r.target.Join(r.reading)
	r.target.Join(r.heard) // from anybody: nobody spends it before all are back
}

// show shows the readings to takes.
func (r *Clock) show() {
	for p, now := range r.reading {
		if !r.Paused.Load() && now > r.Reading(crdt.Policy(p)) {
			r.Shown[p].Store(int64(now))
		}
	}
}

// Hear takes the header of a peer's frame, as AppendHeader made it there. An error refuses the whole frame. Takes see the new
// reading with the next tick: the frame's buckets come first, as their refill would be lost otherwise.
func (r *Clock) Hear(from string, raw []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	s, err := decodeHeader(raw)
	if len(raw) > 0 && raw[0] == partsFormat {
		s, err = decodePartsHeader(from, raw, r.partsOf(from))
	}
	if err != nil {
		return err
	}
	for p, reading := range s.reading {
		if r.informed && reading > r.target[p]+maxAhead {
			return errors.New("refill: received clock is years ahead")
		}
	}
	r.heard.Join(s.reading)
	if p := r.peers[from]; p != nil {
		if p.report.reading == (crdt.Readings{}) && s.reading != (crdt.Readings{}) {
			r.noteAbsence(s.reading)
		}
		p.report = s
	}
	return nil
}

// Informed tells whether this node knows the others' clock, or is alone.
func (r *Clock) Informed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.informed || r.State.Load().Reachable <= 1
}

// Horizon is a reading that no honest bucket's mark lies beyond. Clocks never differ by its margin of an hour, and an hour of refill
// does no harm. There is none before the first sync.
func (r *Clock) Horizon(p crdt.Policy, synced bool) crdt.Instant {
	if !synced {
		return math.MaxInt64
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.target[p], r.heard[p]) + crdt.Instant(time.Hour)
}

// Speeds is how fast the readings move that takes see, 0 to 1.
func (r *Clock) Speeds() (speeds [crdt.Policies]float64) {
	if r.Paused.Load() {
		return speeds
	}
	return r.State.Load().Speeds
}

// Stop says that this node stops. leaves: it is no member from now on.
func (r *Clock) Stop(leaves bool) {
	r.leaving.Store(leaves)
	r.stopping.Store(true)
}

// Stopping tells whether Stop was called.
func (r *Clock) Stopping() bool { return r.stopping.Load() }

// NoteEnded records that the run of a member with this writer ID has announced its stop. It allows no more requests, so from the next tick on it
// counts as long silent.
func (r *Clock) NoteEnded(writer uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.peers {
		p.ended = p.ended || p.writer == writer
	}
}
