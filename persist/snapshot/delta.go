package snapshot

import (
	"math/bits"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/batch"
)

const (
	// The part numbers of a family tell a reader what it has: below firstOfSeveral a whole base,
	// from there on one of a base's several parts, and from firstDelta on a delta.
	firstOfSeveral = 1 << 14
	firstDelta     = 1 << 15

	// A chain ends when it has deltasPerSegment deltas for each segment that its writer saves to
	// the store. So a store holds about as many deltas for any number of nodes. It ends sooner if
	// it would outgrow its bases, or minChainBytes for each segment if that is more.
	deltasPerSegment = 6
	minChainBytes    = 64 << 10

	// smallBase is the size below which a segment is written whole if no other has changed. A delta
	// would cost a write too.
	smallBase = 16 << 10

	// blockSize is what a value may need on a disk in addition to its bytes.
	blockSize = 4 << 10
)

// deltaRoles are the stores that get deltas. The fallback gets only bases, so that it never depends
// on the primary store.
var deltaRoles = []role{disk, primary}

// family is what the Manager knows of a family of segments.
type family struct {
	first    int
	segments []segmentState // its part of Manager.segments
	estimate int            // bytes of the present delta, for all segments
	chains   [roles]chain
}

// chain is the deltas of a family that this process has stored in one store, oldest first.
type chain []*delta

// delta is one stored value of a chain. It is retired once the bases of all its segments have been
// written again.
type delta struct {
	part     int
	sequence uint64
	size     int
	segments uint64    // those whose base lacks the delta's changes
	at       time.Time // when it was stored, or retired
	lost     bool      // the store no longer has it
	unwanted bool      // it is deleted as soon as possible once it is retired, instead of waiting to be overwritten
	released bool      // it is retired, and the last checkpoint has not counted it
}

func (d *delta) isRetired() bool { return d.segments == 0 }

// behind returns the segments whose base lacks some of the chain's changes.
func (c chain) behind() (segments uint64) {
	for _, d := range c {
		segments |= d.segments
	}
	return segments
}

// live returns the number and the total size of the deltas that a restore needs.
func (c chain) live() (count, size int) {
	for _, d := range c {
		if !d.isRetired() {
			count++
			size += d.size
		}
	}
	return count, size
}

// index returns the position of the delta with a part number, or -1.
func (c chain) index(part int) int {
	return slices.IndexFunc(c, func(d *delta) bool { return d.part == part })
}

// findFamilies sets up the families of a State that has deltas.
func (m *Manager) findFamilies() {
	m.deltas, _ = m.cfg.State.(DeltaState)
	if m.deltas == nil {
		return
	}
	for first, count := range m.deltas.Families() {
		f := &family{first: first, segments: m.segments[first : first+count]}
		for i := range f.segments {
			f.segments[i].family, f.segments[i].bit = f, 1<<i
		}
		m.families = append(m.families, f)
	}
	slices.SortFunc(m.families, func(a, b *family) int { return a.first - b.first })
}

// each calls visit for the segments in a set.
func (f *family) each(set uint64, visit func(*segmentState)) {
	for ; set != 0; set &= set - 1 {
		visit(&f.segments[bits.TrailingZeros64(set)])
	}
}

// endChain makes the next save write the bases that lack the changes in a store's deltas, which
// retires these.
func (f *family) endChain(r role) {
	f.each(f.chains[r].behind(), func(s *segmentState) { s.rewrite[r] = true })
}

// discardDeltas ends all chains, and has their deltas deleted.
func (m *Manager) discardDeltas() {
	for _, f := range m.families {
		for _, r := range deltaRoles {
			f.endChain(r)
			for _, d := range f.chains[r] {
				d.unwanted = true
			}
		}
	}
}

// beginDeltas starts the deltas of a save, and reads the changes.
func (m *Manager) beginDeltas() {
	m.stateMu.Lock()
	for _, f := range m.families {
		size, whole := m.deltas.NextDelta(f.first)
		f.estimate = size
		f.each(whole, func(s *segmentState) { s.rewrite[disk], s.rewrite[primary] = true, true })
	}
	m.stateMu.Unlock()
	m.readChanges()
	for i := range m.segments {
		s := &m.segments[i]
		s.deltaFrom, s.deltaTo = s.deltaTo, s.change
	}
	for _, r := range deltaRoles {
		if !m.isHealthy(r) {
			continue
		}
		m.targets[r].isShortOfSpace = m.isShortOfSpace(r)
		for _, f := range m.families {
			if m.isChainFull(f, r) {
				f.endChain(r)
			}
		}
	}
}

// isShortOfSpace reports whether the next deltas would leave a store too little space for another
// copy of all segments, which the next start writes. A disk that deltas have filled could not take
// the bases that make them obsolete.
func (m *Manager) isShortOfSpace(r role) bool {
	store, ok := m.targets[r].store.(persist.SpaceChecker)
	if !ok {
		return false
	}
	needed := 0
	for i := range m.segments {
		if size := m.segments[i].size; size > 0 {
			needed += size + blockSize
		}
	}
	for _, f := range m.families {
		needed += f.estimate + blockSize
	}
	return store.FreeSpace() < int64(needed)
}

// isHealthy reports whether there is such a store, and its last Put succeeded.
func (m *Manager) isHealthy(r role) bool { return m.targets[r] != nil && m.targets[r].lastErr == nil }

// isChainFull reports whether a store should get bases instead of the next delta. That delta counts
// twice, so that none is larger than half of the bases, which would save little.
func (m *Manager) isChainFull(f *family, r role) bool {
	saved, bases := m.share(f, r)
	count, size := f.chains[r].live()
	return m.targets[r].isShortOfSpace || count >= saved*deltasPerSegment || size+2*m.nextDeltaSize(f, r) > max(bases, saved*minChainBytes)
}

// nextDeltaSize estimates the bytes of the changes in the present delta of a family for a store.
func (m *Manager) nextDeltaSize(f *family, r role) int {
	saved, _ := m.share(f, r)
	return f.estimate * saved / len(f.segments)
}

// share returns how many segments of a family this node saves to a store, and the size of their bases.
func (m *Manager) share(f *family, r role) (segments, size int) {
	for i := range f.segments {
		if m.isResponsible(r, f.first+i) {
			segments++
			size += f.segments[i].size
		}
	}
	return segments, size
}

// planDeltas takes from the jobs for whole segments what a delta can store instead, and returns the
// remaining jobs and those for the deltas.
func (m *Manager) planDeltas(jobs []*job) []*job {
	var deltas []*job
	for _, f := range m.families {
		for _, r := range deltaRoles {
			deltas = append(deltas, m.planDelta(f, r, jobs)...)
		}
	}
	return append(slices.DeleteFunc(jobs, func(j *job) bool { return j.wanted == [roles]bool{} }), deltas...)
}

// planDelta returns the jobs for the delta of one store, which are several only if it is larger
// than a group. It removes that store from the jobs that the delta replaces.
func (m *Manager) planDelta(f *family, r role, jobs []*job) (deltas []*job) {
	if !m.isHealthy(r) || m.isChainFull(f, r) {
		return nil
	}
	var replaced []*job
	for _, j := range jobs {
		// A base for the disk goes to the primary store too. A delta would copy its items a second time.
		isBaseForDisk := r == primary && j.wanted[disk] && m.isHealthy(disk)
		s := &m.segments[j.segment]
		isDue := s.family == f && j.wanted[r] && m.isResponsible(r, j.segment)
		if isDue && s.canTakeDelta(r) && !isBaseForDisk {
			replaced = append(replaced, j)
		}
	}
	if len(replaced) == 0 || len(replaced) == 1 && m.sizeOf(replaced[0]) < smallBase {
		return nil
	}
	for _, some := range batch.Split(replaced, func(*job) int { return f.estimate / len(f.segments) }, len(replaced), groupBytes) {
		d := &job{segment: f.first, deltaRole: r}
		d.wanted[r] = true
		for _, j := range some {
			d.deltaOf |= m.segments[j.segment].bit
			j.wanted[r] = false
			j.wanted[fallback] = j.wanted[fallback] && r != primary
		}
		deltas = append(deltas, d)
	}
	return deltas
}

// deltaNumbers returns the part numbers for a delta, which the earlier jobs of its group must not
// have. It prefers those of retired deltas, because KV bills a delete like a write.
func (m *Manager) deltaNumbers(j *job, earlier []*job, now time.Time) []int {
	s := &m.segments[j.segment]
	s.unblock(now)
	isFree := func(number int) bool {
		return !s.isBlocked(number, now) && !slices.ContainsFunc(earlier, func(other *job) bool {
			isSameChain := other.segment == j.segment && other.deltaRole == j.deltaRole
			return isSameChain && slices.ContainsFunc(other.parts, func(p part) bool { return p.number == number })
		})
	}
	c, lag := s.family.chains[j.deltaRole], m.targets[j.deltaRole].store.Lag()
	var numbers []int
	for _, d := range c {
		if len(numbers) < len(j.parts) && d.isRetired() && !now.Before(d.at.Add(lag)) && isFree(d.part) {
			numbers = append(numbers, d.part)
		}
	}
	for number := firstDelta; len(numbers) < len(j.parts); number++ {
		if c.index(number) < 0 && isFree(number) {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

// recordDelta adds a delta to its chain if all of it was stored. Otherwise its segments stay
// outdated, and are written whole.
func (m *Manager) recordDelta(j *job) {
	f, r := m.segments[j.segment].family, j.deltaRole
	now := time.Now()
	if !j.isStoredIn(r) {
		for _, p := range j.parts {
			m.segments[j.segment].block(p.number, now)
		}
		return
	}
	for _, p := range j.parts {
		size := len(p.value.Data)
		if m.targets[primary].store.Lag() > 0 { // what a delta repeats for such a store must not cost more writes
			size = min(size, m.nextDeltaSize(f, r))
		}
		f.chains[r] = slices.DeleteFunc(f.chains[r], func(d *delta) bool { return d.part == p.number })
		f.chains[r] = append(f.chains[r], &delta{part: p.number, sequence: p.value.Version, size: size, segments: j.deltaOf, at: now})
	}
	f.each(j.deltaOf, func(s *segmentState) {
		s.copies[r].change = s.change
		if r == primary {
			s.copies[fallback] = s.copies[primary]
		}
	})
}

// supersedeDeltas records that store r has a new base of the segment.
func (s *segmentState) supersedeDeltas(r role) {
	if s.family == nil {
		return
	}
	base := &s.copies[r]
	for _, d := range s.family.chains[r] {
		// A restore cannot tell whether it has all of several parts, so it would read the older
		// deltas too.
		d.unwanted = d.unwanted || len(base.parts) > 1
		if d.segments == s.bit {
			d.at = base.at
		}
		d.segments &^= s.bit
	}
}

// releaseDeltas is called after a checkpoint, which has not counted the retired deltas.
func (m *Manager) releaseDeltas() {
	for _, f := range m.families {
		for _, r := range deltaRoles {
			for _, d := range f.chains[r] {
				d.released = d.isRetired()
			}
		}
	}
}

// hasReleasedDeltas reports whether a store has deltas that only wait for a reconcile to delete them.
func (m *Manager) hasReleasedDeltas(r role) bool {
	return slices.ContainsFunc(m.families, func(f *family) bool {
		return slices.ContainsFunc(f.chains[r], func(d *delta) bool { return d.released })
	})
}

// isDeltaObsolete is isObsolete for a delta of this process. In a store with a lag, a retired delta
// first waits for a later one to overwrite it, for twice as long as the longest chain lasts.
func (m *Manager) isDeltaObsolete(f *family, r role, part int) (ready time.Time, ok bool) {
	i := f.chains[r].index(part)
	if i < 0 {
		return ready, true // its Put has failed, so nothing relies on it
	}
	d, lag := f.chains[r][i], m.targets[r].store.Lag()
	ready = d.at.Add(lag)
	if lag > 0 && !d.unwanted {
		ready = ready.Add(m.cfg.Every * time.Duration(2*len(f.segments)*deltasPerSegment))
	}
	return ready, d.isRetired() && (d.released || !m.isLocal(r))
}

// forgetDeltas removes from the chains the deltas that a reconcile, which began at the given time,
// has deleted or has not found.
func (m *Manager) forgetDeltas(r role, begin time.Time) {
	for _, f := range m.families {
		f.chains[r] = slices.DeleteFunc(slices.Clone(f.chains[r]), func(d *delta) bool {
			ready, ok := m.isDeltaObsolete(f, r, d.part)
			return ok && !begin.Before(ready)
		})
	}
}
