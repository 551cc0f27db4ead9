package refill

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// Saved is what a restart must not forget.
type Saved struct {
	Clock     Parts    `json:"clock"`
	Confirmed []string `json:"confirmed,omitempty"` // members with a vote; none after a goodbye: a node that comes back is a new member
	Rejoins   int      `json:"rejoins,omitempty"`   // View.Rejoins at that time; a later eviction voids Confirmed
	SavedMS   int64    `json:"saved_ms,omitempty"`  // when this was saved, Unix, by the time on which the nodes agree for quotas; 0: not known

	Steady   crdt.Instant `json:"steady,omitempty"`    // the clock of strict limits
	SteadyNS int64        `json:"steady_ns,omitempty"` // when it had that reading, Unix, by this machine's clock
	SteadyMS int64        `json:"steady_ms,omitempty"` // the same by the agreed time; 0: SavedMS

	Steps   json.RawMessage `json:"steps,omitempty"`   // of short windows; the caller sets it: see limit.SaveSteps
	Horizon *int64          `json:"horizon,omitempty"` // of the records of strict limits, in Unix seconds; the caller sets it

	Progress Progress `json:"progress,omitzero"`  // of the agreement on replacements
	Pending  Change   `json:"pending,omitzero"`   // of Progress.Accepted
	Replaced []string `json:"replaced,omitempty"` // members that count for nothing until they return
	Demoted  []string `json:"demoted,omitempty"`  // those of them that keep their share
}

// Parts is the stored form of the readings, which are their sum. 667cf90 stored one part for each node.
type Parts map[string]crdt.Readings

// onePart returns the readings in their stored form.
func onePart(readings crdt.Readings) Parts {
	if readings == (crdt.Readings{}) {
		return Parts{}
	}
	return Parts{"*": readings}
}

// Sum is the readings.
func (k Parts) Sum() (sum crdt.Readings) {
	for _, part := range k {
		for p := range sum {
			sum[p] = min(sum[p]+part[p], maxReading)
		}
	}
	return sum
}

// saved is the largest readings that were found on disk and in stores, and the time of the newest.
type saved struct {
	reading crdt.Readings
	at      time.Time
}

// Restore begins with what a former run has saved.
func (r *Clock) Restore(k Saved) {
	r.mu.Lock() // a node may be asked while it starts
	defer r.mu.Unlock()
	r.reading = k.Clock.Sum()
	r.target, r.saved = r.reading, saved{reading: r.reading}
	if k.SavedMS > 0 {
		r.saved.at = time.UnixMilli(k.SavedMS)
		r.noteStored(r.reading[crdt.Quorum], r.saved.at)
	}
	if k.SteadyNS > 0 {
		r.stopped, r.stoppedAt = pastReading{k.Steady, time.Unix(0, k.SteadyNS)}, r.saved.at
		if k.SteadyMS > 0 {
			r.stoppedAt = time.UnixMilli(k.SteadyMS)
		}
		r.steady.Estimate(k.Steady)
	}
	r.peers, r.rejoins = make(map[string]*peer), k.Rejoins
	for _, node := range k.Confirmed {
		r.peers[node] = &peer{vote: true}
	}
	for _, node := range k.Replaced {
		r.peers[node] = &peer{replaced: true, demoted: slices.Contains(k.Demoted, node)}
	}
	r.replacing = replacing{progress: k.Progress, pending: k.Pending}
	r.State.Store(&Authority{view: new(gossip.View)}) // not a member yet
	r.show()
}

// Save is what a restart must not forget, as of now.
func (r *Clock) Save(now time.Time) Saved {
	r.mu.Lock()
	defer r.mu.Unlock()
	k := Saved{Clock: onePart(r.reading), Rejoins: r.rejoins, SavedMS: now.UnixMilli(), Progress: r.progress, Pending: r.pending}
	reading, running := r.steady.Now()
	k.Steady, k.SteadyNS = reading, time.Now().UnixNano()
	if !running && !r.stopped.at.IsZero() { // the last stop has not been counted yet
		k.Steady, k.SteadyNS, k.SteadyMS = r.stopped.reading, r.stopped.at.UnixNano(), max(0, r.stoppedAt.UnixMilli())
	}
	for node, p := range r.peers {
		if p.vote && !r.leaving.Load() {
			k.Confirmed = append(k.Confirmed, node)
		}
		if p.demoted {
			k.Demoted = append(k.Demoted, node)
		}
		if p.replaced {
			k.Replaced = append(k.Replaced, node)
		}
	}
	slices.Sort(k.Confirmed)
	slices.Sort(k.Replaced)
	slices.Sort(k.Demoted)
	return k
}

// Inherit takes in readings that were stored at a time. Once this node reaches others, they know better, and a partition is not to
// be bridged by a store.
func (r *Clock) Inherit(reading crdt.Readings, at time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteStored(reading[crdt.Quorum], at)
	if !r.informed {
		r.reading.Join(reading)
	} else if r.saved.at.IsZero() {
		return
	}
	// The downtime that is yet to be counted begins at the newest segment. An older one may be from before an outage that the cluster has not counted.
	r.saved.reading.Join(reading)
	if at.After(r.saved.at) {
		r.saved.at = at
	}
}

// noteAbsence uses the first reading of a peer to estimate until when others ran while this node was away. That reading has not jumped to real time
// yet, as this node was missing.
func (r *Clock) noteAbsence(told crdt.Readings) {
	if r.saved.at.IsZero() {
		return
	}
	if until := r.saved.at.Add(time.Duration(told[crdt.Open] - r.saved.reading[crdt.Open])); until.After(r.ranUntil) {
		r.ranUntil = until
	}
}

// RanUntil is up to when others have run while this node was away. Zero: it was not, or has met nobody.
func (r *Clock) RanUntil() time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ranUntil
}

const (
	clocksDiffer = time.Second         // how far the wall clocks of two nodes may be apart, or that of one node before and after a restart
	maxAway      = 30 * 24 * time.Hour // stores keep no bucket for longer
)

// Resume counts the time since the clock was saved, once: when everybody is back, as after a partition. If others ran on meanwhile,
// their readings are as large. Call it with each tick, with the time of day, as soon as all is here that disk and stores have.
func (r *Clock) Resume(now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.State.Load()
	if r.saved.at.IsZero() || a.Members != 1 && r.ticked.Sub(r.missingAt) < r.Lease { // the others' clocks are not known yet
		return
	}
	for p := range r.target {
		r.target[p] = max(r.target[p], r.saved.reading[p]+awaySince(r.saved.at, now))
	}
	r.catchUpWithTarget()
	r.saved = saved{}
	r.show()
}

// LacksDowntime reports whether Resume has yet to count the time since the clock was saved.
func (r *Clock) LacksDowntime() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.saved.at.IsZero()
}

// CatchUp moves a clock, which is r.Steady or one of r.Shown, forward to the reading that it would have without a downtime. Unlike Resume, it does
// not wait. It returns false if a partition or the operator holds that clock back.
func CatchUp(r *Clock, clock *atomic.Int64, to crdt.Instant) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if clock == &r.Steady && r.stopped.at.IsZero() && r.stored.at.IsZero() { // StartSteady has been called
		r.steady.Estimate(to)
	}
	for p, speed := range r.Speeds() {
		mayJump := crdt.Policy(p) != crdt.Open || r.State.Load().complete // see noteAbsence
		if clock == &r.Shown[p] && speed == 1 && mayJump {
			r.reading[p], r.target[p] = max(r.reading[p], to), max(r.target[p], to)
			r.show()
		}
	}
	return clock.Load() >= int64(to)
}

// awaySince returns how much time has surely passed since a clock was saved.
func awaySince(saved, now time.Time) crdt.Instant {
	return crdt.Instant(min(maxAway, max(0, now.Sub(saved)-clocksDiffer)))
}

// Every segment carries the clock, as its writer knew it after it had packed the segment: no bucket in it has a later mark.
//
//	┌────────┬────────┬─ parts, by name ────────────────────┐
//	│ format │ count  │ name: len, bytes                    │
//	│ 1 byte │ varint │ readings: varint, two differences   │
//	└────────┴────────┴─────────────────────────────────────┘
const storedClockFormat = 2

// AppendStored appends the clock as segments carry it.
func (r *Clock) AppendStored(dst []byte) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return onePart(r.reading).append(dst)
}

func (k Parts) append(dst []byte) []byte {
	dst = binary.AppendUvarint(append(dst, storedClockFormat), uint64(len(k)))
	for _, name := range slices.Sorted(maps.Keys(k)) {
		dst = append(append(dst, byte(len(name))), name...)
		dst = appendReadings(dst, k[name])
	}
	return dst
}

// DecodeStored is the readings that AppendStored wrote.
func DecodeStored(b []byte) (crdt.Readings, error) {
	r, k := bytes.NewReader(b[min(1, len(b)):]), Parts{}
	count, _ := binary.ReadUvarint(r)
	for range min(count, MaxMembers) {
		name := readName(r)
		k[name] = readReadings(r)
	}
	if !bytes.Equal(k.append(nil), b) {
		return crdt.Readings{}, errors.New("refill: invalid clock in a snapshot segment")
	}
	return k.Sum(), nil
}

func readName(r *bytes.Reader) string {
	size, _ := r.ReadByte()
	name := make([]byte, size)
	_, _ = r.Read(name)
	return string(name)
}
