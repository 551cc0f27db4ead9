package snapshot

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
	"time"

	"github.com/openclaw/edge/persist"
)

// deltaNote is stored in a delta, so that a reader can tell whether the values that precede it are
// there. The zero value says nothing. It is encoded as four big-endian numbers, and a reader
// ignores what follows them:
//
//	┌──────────────┬──────────────┬───────────────────────┬────────────┐
//	│ segments (8) │ previous (8) │ previous segments (8) │ stored (8) │
//	└──────────────┴──────────────┴───────────────────────┴────────────┘
type deltaNote struct {
	segments         uint64 // those with changes in this delta, each of which had a base
	previous         uint64 // the sequence number of the latest delta that a restore needed when this one was written; 0: none
	previousSegments uint64 // those whose base lacked its changes
	stored           uint64 // the segments with items in a base of this writer, which is deleted only after a newer one has been stored
}

func (n deltaNote) encode() (b []byte) {
	for _, v := range []uint64{n.segments, n.previous, n.previousSegments, n.stored} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

func decodeNote(b []byte) deltaNote {
	if len(b) < 4*8 {
		return deltaNote{}
	}
	return deltaNote{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint64(b[16:]), binary.BigEndian.Uint64(b[24:])}
}

// noteFor returns the note for the job of a delta.
func (m *Manager) noteFor(j *job) deltaNote {
	f, note := m.segments[j.segment].family, deltaNote{segments: j.deltaOf}
	for i := range f.segments {
		if c := &f.segments[i].copies[j.deltaRole]; c.last != 0 && !c.empty {
			note.stored |= f.segments[i].bit
		}
	}
	for _, d := range f.chains[j.deltaRole] {
		if !d.isRetired() {
			note.previous, note.previousSegments = d.sequence, d.segments
		}
	}
	return note
}

// reportGaps reports the values that a listing lacks, although a delta that was read from the store
// needs them. begin is when the listing started. A delta that was written within the store's lag
// before that is left to a later reading.
func (m *Manager) reportGaps(r role, listed []persist.Entry, begin time.Time) {
	t := m.targets[r]
	visible := begin.Add(m.cfg.WallAhead - t.store.Lag())
	m.stateMu.Lock()
	defer m.stateMu.Unlock()
	for _, c := range m.foreignChains(listed) {
		for i, base := range c.bases { // a running writer may have replaced a base, and deleted its deltas, during the listing
			if f := t.foreign[base.Key]; f != nil {
				c.bases[i].Version = max(base.Version, f.version)
			}
		}
		var missing []string
		for _, d := range c.deltas {
			f := t.foreign[d.Key]
			if f == nil || f.reported || f.written.IsZero() || f.written.After(visible) {
				continue
			}
			gaps := m.gapsBefore(c, f.note, ^m.takenOver(r, c, f.written))
			f.reported = len(gaps) > 0
			missing = append(missing, gaps...)
		}
		slices.Sort(missing)
		m.reportMissing(r, c.node, slices.Compact(missing))
	}
}

// takenOver returns the segments of a chain's family of which another writer has a base that is not
// known to be older than a time. The chain's values may have been deleted for those. The caller
// holds stateMu.
func (m *Manager) takenOver(r role, c *foreignChain, since time.Time) (segments uint64) {
	for _, base := range c.allBases {
		f := m.targets[r].foreign[base.Key]
		isOlder := f.has(base.Entry) && f.written.Before(since)
		if base.writer != c.writer && !isOlder {
			segments |= m.segments[base.segment].bit
		}
	}
	return segments
}

// gapsBefore describes the missing values that a delta of a chain needs for the given segments.
func (m *Manager) gapsBefore(c *foreignChain, note deltaNote, needed uint64) (gaps []string) {
	name := func(bit int) string { return m.cfg.Segments[c.family.first+bit].Name }
	if note.segments == 0 && len(c.allBases) == 0 {
		return []string{"all bases from " + name(0) + " on"}
	}
	var based, newer uint64
	for _, base := range c.bases {
		based |= m.segments[base.segment].bit
		if base.Version > note.previous {
			newer |= m.segments[base.segment].bit
		}
	}
	lost := note.stored
	for _, base := range c.allBases {
		lost &^= m.segments[base.segment].bit
	}
	for set := lost | note.segments&needed&^based; set != 0; set &= set - 1 {
		gaps = append(gaps, "base "+name(bits.TrailingZeros64(set)))
	}
	isListed := slices.ContainsFunc(c.deltas, func(d listedValue) bool { return d.Version == note.previous || d.Version == 0 })
	if !isListed && note.previousSegments&needed&based&^newer != 0 {
		gaps = append(gaps, fmt.Sprint("delta ", note.previous, " of ", name(0)))
	}
	return gaps
}

func (m *Manager) reportMissing(r role, node string, missing []string) {
	if len(missing) == 0 {
		return
	}
	store := m.targets[r].store.Name()
	if m.isLocal(r) {
		store = "disk" // as the primary store, it has the name kv in the metrics
	}
	m.log.Error("persist: a store has lost values of a snapshot; their data is lost unless a peer or another store has it",
		"store", store, "writer", node, "missing", len(missing), "first", missing[0])
	for _, what := range missing {
		if m.cfg.Missing != nil {
			m.cfg.Missing(store, what)
		}
	}
}
