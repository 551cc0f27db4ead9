package snapshot

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/edge/persist"
)

// write packs the jobs and stores them, first on disk and then in the primary store. Whatever that
// store does not accept goes to the fallback store. While the primary store is failing and no
// caller is waiting, the fallback store comes first, and the primary one is probed with one segment.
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
		if j.deltaOf != 0 {
			m.recordDelta(j)
		} else {
			m.record(j)
		}
	}
	m.countFinished(jobs)
	for _, j := range jobs {
		for i := range j.parts {
			j.parts[i].value.Data = nil // the jobs of all groups stay in memory until the save ends
		}
	}
	return ctx.Err()
}

// tryPrimary probes a failed primary with one segment, and sends the others if that succeeds.
// Primary counts as recovered only if the second Put succeeds too. It may have failed because of
// the load, and would otherwise get the full load again in every save.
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

// store writes the jobs to store r with the put method, and records whether that store works.
func (m *Manager) store(ctx context.Context, r role, jobs []*job) {
	if called, err := m.put(ctx, r, jobs); called && ctx.Err() == nil { // a canceled ctx is not the store's failure
		m.noteResult(r, err)
	}
}

// put writes the parts of jobs that store r still lacks, in one call. It returns false if it made
// no call. The error is nil if at least one part was stored.
func (m *Manager) put(ctx context.Context, r role, jobs []*job) (called bool, err error) {
	if !m.targets[r].ready(time.Now(), true) || m.finishing != nil && m.finishing[r] {
		return false, nil // the store is not configured, or has requested a pause or failed since the plan was made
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
	err = m.call(within, r, "put", func(ctx context.Context, s persist.Store) error {
		if m.cfg.Shared && r != disk && m.cfg.MayShare != nil {
			if err := m.cfg.MayShare(); err != nil {
				return &persist.Error{Store: s.Name(), Op: "put", Kind: persist.Failed, Err: err}
			}
		}
		return s.Put(ctx, values)
	})
	err = m.noteStored(r, parts, err)
	if m.finishing != nil {
		m.finishing[r] = err != nil
	}
	return true, err
}

// noteStored records which parts a Put has stored. It returns nil if at least one was stored, and
// otherwise err.
func (m *Manager) noteStored(r role, parts []*part, err error) error {
	var partial *persist.Partial
	isPartial := errors.As(err, &partial)
	stored, bytes := 0, 0
	for _, p := range parts {
		why := err
		if isPartial {
			why = nil
			if e := partial.Keys[p.value.Key]; e != nil { // check before assigning, because a nil *persist.Error stored in an error is not nil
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

// withDeadline returns the context for a Put of size bytes to store r. If ctx has a deadline, half
// of the remaining time is reserved for fallback. During Finish, each Put gets a fixed timeout
// instead, so that a hung store cannot block the shutdown.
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

// record updates the state of the job's segment with the copies that were just stored.
func (m *Manager) record(j *job) {
	s, now := &m.segments[j.segment], time.Now()
	c := storedCopy{change: j.change, first: j.first, at: now, empty: len(j.parts) == 1 && s.size == 0}
	complete, inFallback := true, map[int]uint64{} // complete: every part is in primary or in fallback
	for i := range j.parts {
		p := &j.parts[i]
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
			s.replaceCopy(r, c, m.targets[r].store.Lag())
			s.mayHoldErased = s.mayHoldErased && r != primary
			s.takesOver = s.takesOver && r != primary
			s.supersedeDeltas(r)
		}
	}
	if complete && (j.wanted[primary] || j.wanted[fallback]) {
		c.inFallback = inFallback
		s.copies[fallback] = c
	}
}

// recordRefusals records which stores have rejected a part, so that the same content is not sent to
// them again.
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
