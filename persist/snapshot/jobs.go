package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/batch"
	"github.com/openclaw/edge/persist/segment"
)

const (
	// groupBytes is the most bytes of segments to pack together, by their estimated sizes. It is
	// small because memory holds several copies of a group. A group that turns out to be more than
	// groupSlack too large is split in half.
	groupBytes = 8 << 20
	groupSlack = 16 << 20

	unknownSize = 32 << 10 // assumed size of a segment that was never packed
)

var errTooLarge = errors.New("persist: the total size of the segments is too large")

// job is the task of storing one segment, or one delta, during a save.
type job struct {
	segment int
	change  uint64
	wanted  [roles]bool // the stores to write to; fallback gets only the parts that primary does not accept
	parts   []part
	first   uint64 // the sequence number of the first part; it is used up even if there is none

	deltaOf   uint64 // the segments of a delta, whose job has the first segment of their family; 0: the job is for a whole segment
	deltaRole role   // the only store that gets the delta
}

// part is one value of a segment.
type part struct {
	payload []byte // set to nil once it is encoded into value
	number  int
	value   persist.Value
	failed  [roles]error // error of the last Put to each store
	stored  [roles]bool
}

// isStoredIn reports whether a store has all parts.
func (j *job) isStoredIn(r role) bool {
	return !slices.ContainsFunc(j.parts, func(p part) bool { return !p.stored[r] })
}

// fallbackWorks reports whether there is a fallback store and its last Put succeeded.
func (m *Manager) fallbackWorks() bool { return m.isHealthy(fallback) }

// plan returns a job for each segment that needs saving. If the parameter asked is true, a caller
// is waiting for the snapshot, so failed stores are retried without waiting for their backoff. The
// exception is the primary store, which keeps its backoff while the fallback store works.
func (m *Manager) plan(now time.Time, asked bool) []*job {
	var jobs []*job
	fallbackWorks := m.fallbackWorks()
	for i := range m.segments {
		s := &m.segments[i]
		j := &job{segment: i, change: s.change}
		ready := func(r role) bool {
			return m.targets[r].ready(now, asked && !(r == primary && fallbackWorks)) && !s.isRefused(r)
		}
		j.wanted[disk] = ready(disk) && s.isOutdated(disk)
		// A value that this node has put into the fallback store (isPending) must be rewritten to
		// the primary store even if this node no longer owns the segment. No other node takes over
		// the values of a running writer. For the same reason, a former owner retires its deltas.
		keepsCurrent := s.owned || s.mayHoldErased || s.takesOver || s.isBehind(primary)
		if keepsCurrent && s.isOutdated(primary) || s.isPending() {
			j.wanted[primary] = ready(primary)
			j.wanted[fallback] = ready(fallback) && !s.isSaved()
		}
		if j.wanted != [roles]bool{} {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// planFor is plan for only some of the stores, which are tried even if they have failed.
func (m *Manager) planFor(stores ...role) []*job {
	return slices.DeleteFunc(m.plan(time.Now(), true), func(j *job) bool {
		for r := range roles {
			j.wanted[r] = j.wanted[r] && slices.Contains(stores, r)
		}
		return j.wanted == [roles]bool{}
	})
}

// groups divides jobs into groups that are packed together. The deltas share the first group with
// the segments that have none. What goes to the primary store is kept together, because each group
// costs a call.
func (m *Manager) groups(jobs []*job) [][]*job {
	rank := func(j *job) int {
		switch {
		case m.segments[j.segment].family == nil || j.deltaOf != 0:
			return 0
		case j.wanted[primary] || j.wanted[fallback]:
			return 1
		}
		return 2
	}
	slices.SortStableFunc(jobs, func(a, b *job) int { return rank(a) - rank(b) })
	return batch.Split(jobs, m.sizeOf, len(jobs), groupBytes)
}

// sizeOf estimates the bytes of a job.
func (m *Manager) sizeOf(j *job) int {
	s, changed := &m.segments[j.segment], 0
	if s.family != nil {
		changed = s.family.estimate / len(s.family.segments)
	}
	if j.deltaOf != 0 {
		return changed * bits.OnesCount64(j.deltaOf)
	}
	return max(changed, cmp.Or(s.size, unknownSize))
}

// pack encodes the segments and deltas of jobs into their parts. It returns errTooLarge if several
// jobs together are much larger than a group should be.
func (m *Manager) pack(ctx context.Context, jobs []*job) error {
	of := make(map[int]*job, len(jobs))
	var segments []int
	var deltas []DeltaRequest
	for _, j := range jobs {
		j.parts = nil
		if j.deltaOf != 0 {
			of[^len(deltas)] = j
			deltas = append(deltas, DeltaRequest{Family: j.segment, Segments: j.deltaOf, Note: m.noteFor(j).encode()})
			continue
		}
		of[j.segment] = j
		segments = append(segments, j.segment)
		m.segments[j.segment].size = 0
	}
	room := groupBytes + groupSlack
	emit := func(i int, payload []byte) error {
		j := of[i]
		if j == nil {
			return fmt.Errorf("persist: segment %d was encoded but not requested", i)
		}
		if j.deltaOf == 0 {
			m.segments[i].size += len(payload)
		}
		room -= len(payload)
		if room < 0 && len(jobs) > 1 {
			return errTooLarge
		}
		j.parts = append(j.parts, part{payload: segment.ClonePayload(payload)})
		return nil
	}
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	var err error
	if len(deltas) > 0 {
		err = m.deltas.PackWithDeltas(ctx, segments, deltas, emit)
	} else {
		err = m.cfg.State.Pack(ctx, segments, emit)
	}
	if err != nil {
		return err
	}
	clock, now := m.cfg.State.Clock(), time.Now()
	for i, j := range jobs {
		if err := m.encode(j, jobs[:i], clock, now); err != nil {
			return err
		}
	}
	return nil
}

// encode turns each payload of j into a stored value, and assigns it a part number and a sequence
// number. earlier is the jobs before j in its group.
func (m *Manager) encode(j *job, earlier []*job, clock []byte, now time.Time) error {
	s, spec := &m.segments[j.segment], m.cfg.Segments[j.segment]
	var numbers []int
	if j.deltaOf != 0 {
		numbers = m.deltaNumbers(j, earlier, now)
	} else {
		if len(j.parts) == 0 && (s.wasStored() || s.found) {
			j.parts = []part{{}} // write an empty value to replace what the stores have
		}
		numbers = s.partNumbers(len(j.parts), now)
	}
	j.first = m.sequence + 1
	if len(numbers) == 0 { // the number shows which joins have left the segment empty
		m.sequence++
	}
	for i, number := range numbers {
		p := &j.parts[i]
		m.sequence++
		v := segment.Segment{
			Name: spec.Name, Part: number, Cluster: m.cfg.Cluster, Node: m.cfg.Node, Writer: m.cfg.Writer,
			Sequence: m.sequence, Time: now.Add(m.cfg.WallAhead), Clock: clock, Payload: p.payload,
		}
		data, err := v.BytesInPlace()
		if err != nil {
			return err
		}
		p.payload, p.number = nil, number
		p.value = persist.Value{Key: v.Key(spec.Prefix).String(), Version: m.sequence, Data: data}
	}
	return nil
}
