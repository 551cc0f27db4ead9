package snapshot

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/edge/persist"
)

// write packs the jobs, and stores them: on disk, then in primary, and in fallback what primary did not take. While primary fails, fallback comes
// first, and primary gets one segment to try it.
func (m *Manager) write(ctx context.Context, jobs []*job, asked bool) error {
	err := m.pack(ctx, jobs)
	if errors.Is(err, errTooLarge) {
		half := len(jobs) / 2
		if err := m.write(ctx, jobs[:half], asked); err != nil {
			return err
		}
		return m.write(ctx, jobs[half:], asked)
	}
	if err != nil {
		return err
	}
	m.store(ctx, disk, jobs)
	if m.targets[primary].lastErr != nil && !asked {
		m.store(ctx, fallback, jobs)
		m.tryPrimary(ctx, jobs)
	} else {
		m.store(ctx, primary, jobs)
		m.store(ctx, fallback, jobs)
	}
	for _, j := range jobs {
		m.record(j)
	}
	m.countFinished(jobs)
	return ctx.Err()
}

// tryPrimary puts one segment into a primary that has failed, and if that succeeds, the others. Primary counts as working only after that. It may
// have failed because of the load, and would get all of it again in each round.
func (m *Manager) tryPrimary(ctx context.Context, jobs []*job) {
	for i, j := range jobs {
		if !j.wanted[primary] || len(j.parts) == 0 {
			continue
		}
		called, err := m.put(ctx, primary, jobs[i:i+1])
		if called && err == nil && j.isStoredIn(primary) {
			_, err = m.put(ctx, primary, jobs)
		}
		if called && ctx.Err() == nil {
			m.noteResult(primary, err)
		}
		return
	}
}

// store calls put, and records whether the store works.
func (m *Manager) store(ctx context.Context, r role, jobs []*job) {
	if called, err := m.put(ctx, r, jobs); called && ctx.Err() == nil { // otherwise the caller has given up, not the store
		m.noteResult(r, err)
	}
}

// put stores what a store still lacks of the jobs, in one call. The error is nil if it took some of it.
func (m *Manager) put(ctx context.Context, r role, jobs []*job) (called bool, err error) {
	if !m.targets[r].ready(time.Now(), true) || m.finishing != nil && m.finishing[r] {
		return false, nil // it is absent, or has asked for a pause or failed since the plan was made
	}
	var parts []*part
	var values []persist.Value
	size := 0
	for _, j := range jobs {
		for i := range j.parts {
			if p := &j.parts[i]; j.wanted[r] && !p.stored[r] && !(r == fallback && p.stored[primary]) {
				parts, values = append(parts, p), append(values, p.value)
				size += len(p.value.Data)
			}
		}
	}
	if len(values) == 0 {
		return false, nil
	}
	within, cancel := m.withDeadline(ctx, r, size)
	defer cancel()
	err = m.call(within, r, "put", func(ctx context.Context, s persist.Store) error { return s.Put(ctx, values) })
	err = m.noteStored(r, parts, err)
	if m.finishing != nil {
		m.finishing[r] = err != nil
	}
	return true, err
}

// noteStored records which parts a Put has stored. It returns nil if there are some.
func (m *Manager) noteStored(r role, parts []*part, err error) error {
	var partial *persist.Partial
	isPartial := errors.As(err, &partial)
	stored, bytes := 0, 0
	for _, p := range parts {
		why := err
		if isPartial {
			why = nil
			if e := partial.Keys[p.value.Key]; e != nil { // a nil *Error in an error would not be nil
				why, err = e, e
			}
		}
		if why != nil {
			p.failed[r] = why
			continue
		}
		p.stored[r] = true
		stored, bytes = stored+1, bytes+len(p.value.Data)
	}
	m.updateStats(func(*persist.Stats) {
		m.targets[r].stats.Written += uint64(stored)
		m.targets[r].stats.WrittenBytes += uint64(bytes)
	})
	if stored > 0 {
		return nil
	}
	return err
}

// withDeadline leaves half of the time that ctx has to fallback. Finish has no deadline, but does not wait for a store for ever.
func (m *Manager) withDeadline(ctx context.Context, r role, size int) (context.Context, context.CancelFunc) {
	if m.finishing != nil {
		return context.WithTimeout(ctx, finishCall+2*time.Second*time.Duration(size>>20))
	}
	deadline, ok := ctx.Deadline()
	if !ok || r == fallback || m.targets[fallback] == nil {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(deadline)/2)
}

// record notes what the stores have of the job's segment now.
func (m *Manager) record(j *job) {
	s, now := &m.segments[j.segment], time.Now()
	c := storedCopy{change: j.change, at: now, empty: len(j.parts) == 1 && s.size == 0}
	complete, inFallback := true, map[int]uint64{} // in primary and fallback together
	for i := range j.parts {
		p := &j.parts[i]
		if i == 0 {
			c.first = p.value.Version
		}
		c.last, c.parts = p.value.Version, append(c.parts, p.number)
		complete = complete && (p.stored[primary] || p.stored[fallback])
		if p.stored[fallback] {
			s.fallbackSequence = max(s.fallbackSequence, p.value.Version)
			if !p.stored[primary] {
				inFallback[p.number] = p.value.Version
			}
		}
		if p.failed[primary] != nil && persist.KindOf(p.failed[primary]) == persist.Unknown {
			s.block(p.number, now)
		}
		m.recordRefusals(j, p)
	}
	for _, r := range []role{primary, disk} {
		if j.wanted[r] && j.isStoredIn(r) {
			s.copies[r], s.rewrite[r] = c, false
			s.mayHoldErased = s.mayHoldErased && r != primary
		}
	}
	if complete && (j.wanted[primary] || j.wanted[fallback]) {
		c.inFallback = inFallback
		s.copies[fallback] = c
	}
}

// recordRefusals notes the stores that have rejected a part, so that they do not get the same again.
func (m *Manager) recordRefusals(j *job, p *part) {
	s := &m.segments[j.segment]
	for r := range roles {
		if p.failed[r] == nil || p.stored[r] || persist.KindOf(p.failed[r]) != persist.Rejected || s.isRefused(r) {
			continue
		}
		s.refused[r] = j.change + 1
		m.log.Error("persist: a store rejected a segment; it is not retried until it changes", "store", m.targets[r].store.Name(),
			"key", p.value.Key, "bytes", len(p.value.Data), "error", p.failed[r])
	}
}
