package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/batch"
	"github.com/openclaw/edge/persist/segment"
)

const (
	groupBytes    = 48 << 20  // most bytes of segments to pack together, estimated from their last sizes; memory holds several copies of a group
	maxGroupBytes = 64 << 20  // a group that turns out to be larger than this is split in half
	unknownSize   = 512 << 10 // assumed size of a segment that was never packed
)

var errTooLarge = errors.New("persist: the total size of the segments is too large")

// job is the task of storing one segment during a save.
type job struct {
	segment int
	change  uint64
	wanted  [roles]bool // the stores to write to; fallback gets only the parts that primary does not accept
	parts   []part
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
func (m *Manager) fallbackWorks() bool {
	f := m.targets[fallback]
	return f != nil && f.lastErr == nil
}

// plan returns a job for each segment that needs saving. If the parameter asked is true, a caller is waiting for the snapshot, so failed stores are retried
// without waiting for their backoff. The exception is the primary store, which keeps its backoff while the fallback store works.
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
		// A value that this node has put into the fallback store (isPending) must be rewritten to the primary store even if this node no longer owns the
		// segment. No other node takes over the values of a running writer.
		if (s.owned || s.mayHoldErased) && s.isOutdated(primary) || s.isPending() {
			j.wanted[primary] = ready(primary)
			j.wanted[fallback] = ready(fallback) && !s.isSaved()
		}
		if j.wanted != [roles]bool{} {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// groups divides jobs into groups that are packed together.
func (m *Manager) groups(jobs []*job) [][]*job {
	size := func(j *job) int { return cmp.Or(m.segments[j.segment].size, unknownSize) }
	return batch.Split(jobs, size, len(jobs), groupBytes)
}

// pack encodes the segments of jobs into their parts. It returns errTooLarge if several jobs together exceed maxGroupBytes.
func (m *Manager) pack(ctx context.Context, jobs []*job) error {
	of, segments := make(map[int]*job, len(jobs)), make([]int, len(jobs))
	for i, j := range jobs {
		j.parts = nil
		of[j.segment], segments[i] = j, j.segment
		m.segments[j.segment].size = 0
	}
	total := 0
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	err := m.cfg.State.Pack(ctx, segments, func(i int, payload []byte) error {
		j := of[i]
		if j == nil {
			return fmt.Errorf("persist: segment %d was encoded but not requested", i)
		}
		total += len(payload)
		m.segments[i].size += len(payload)
		if total > maxGroupBytes && len(jobs) > 1 {
			return errTooLarge
		}
		j.parts = append(j.parts, part{payload: bytes.Clone(payload)})
		return nil
	})
	if err != nil {
		return err
	}
	clock, now := m.cfg.State.Clock(), time.Now()
	for _, j := range jobs {
		if err := m.encode(j, clock, now); err != nil {
			return err
		}
	}
	return nil
}

// encode turns each payload of j into a stored value, and assigns it a part number and a sequence number.
func (m *Manager) encode(j *job, clock []byte, now time.Time) error {
	s, spec := &m.segments[j.segment], m.cfg.Segments[j.segment]
	if len(j.parts) == 0 && (s.wasStored() || s.found) {
		j.parts = []part{{}} // write an empty value to replace what the stores have
	}
	for i, number := range s.partNumbers(len(j.parts), now) {
		p := &j.parts[i]
		m.sequence++
		v := segment.Segment{
			Name: spec.Name, Part: number, Cluster: m.cfg.Cluster, Node: m.cfg.Node, Writer: m.cfg.Writer,
			Sequence: m.sequence, Time: now.Add(m.cfg.WallAhead), Clock: clock, Payload: p.payload,
		}
		data, err := v.Bytes()
		if err != nil {
			return err
		}
		p.payload, p.number = nil, number
		p.value = persist.Value{Key: v.Key(spec.Prefix).String(), Version: m.sequence, Data: data}
	}
	return nil
}
