package legacy

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/persist/datafile"
)

// Opened is the state that the previous run left in the file `term`.
type Opened struct {
	Established bool
	Term        uint64
	Void        bool // an older release wrote the file last, so a log in this directory must be discarded
}

// Open reads the file `term`, and creates it if necessary. An empty path means that there is no
// data directory. ranBefore says that the directory has a member list. Call it once, before gossip
// starts.
func (b *Bridge) Open(path string, ranBefore bool) Opened {
	if path == "" {
		return Opened{}
	}
	var s saved
	var stamped bool
	content, err := datafile.Read(path, gossip.MaxCall)
	if err == nil {
		s, stamped, err = decodeFile(content)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist): // the oldest releases wrote this file only if they had strict limits
		s.established = true
	case err != nil:
		b.cfg.Log.Warn("cannot read the saved term of strict limits; continuing as a node without a disk", "file", path, "err", err)
	}
	s.established = s.established && ranBefore
	void := err == nil && !stamped

	b.mu.Lock()
	b.file.path, b.file.saved = path, content
	b.saved, b.void = s, void
	b.save()
	b.mu.Unlock()
	// Write the file before gossip saves the member list. A member list without this file looks
	// like the data directory of an old release, which the next run would trust to have the
	// cluster's data.
	_ = b.file.wait() // a failure is logged, and Step retries
	return Opened{Established: s.established, Term: s.term.number, Void: void}
}

// Discarded records that the caller has discarded a log that was outdated by a rollback (see
// Opened.Void). A new log may be created once Discarded has returned nil.
func (b *Bridge) Discarded() error {
	b.mu.Lock()
	b.void = false
	b.save()
	b.mu.Unlock()
	return b.file.wait()
}

// Failure returns why the file `term` cannot be written, or nil.
func (b *Bridge) Failure() error { return b.file.failure() }

// SetMark decodes the mark that an older release has left in the journal: its statement that every
// decision that it confirmed is on disk. Call it only if the snapshot and the journal have been
// loaded completely, and after gossip has joined the cluster.
func (b *Bridge) SetMark(note []byte) {
	m, err := decodeMark(note)
	if err != nil || m.writer != b.cfg.Peers.View().Resumes {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mark, b.rejoins = m, b.cfg.Peers.View().Rejoins
}

// synced returns the version of the voter list for which this node's previous run had all decisions
// on disk; see SetMark. It returns the zero epoch if that no longer counts, because this node has
// since been removed from the cluster or has learned of another cluster's decisions.
func (b *Bridge) synced() epoch {
	isNew := func(origin uint64) bool { return !slices.Contains(b.mark.origins, origin) }
	evicted := b.cfg.Peers.View().Rejoins != b.rejoins
	if evicted || !b.saved.enrolled || slices.ContainsFunc(b.saved.origins, isNew) {
		return epoch{}
	}
	return b.mark.synced
}

// record updates the file `term` from this node's state, so that an older release could continue
// from it after a rollback.
func (b *Bridge) record() {
	s, own := &b.saved, &b.own
	s.established = own.Established
	if own.Led || own.HasLog && !s.exists() {
		b.recordLog()
	}
	switch {
	case own.Strict && own.Leaving:
		s.stoppedAs = b.id
	case own.Led || !own.Strict:
		s.stoppedAs = 0
	}
	b.save()
}

func (b *Bridge) recordLog() {
	s := &b.saved
	if s.term.node != placeholder {
		s.term.number++
	}
	s.term = term{number: max(s.term.number, b.own.Term), node: placeholder}
	voters := slices.Compact(slices.Sorted(slices.Values(b.own.Voters)))
	s.history = history{origins: s.allOrigins(), epoch: epoch{term: s.term}, voters: voters, used: true}
	s.unmerged, s.enrolled = nil, b.own.HasLog
}

func (b *Bridge) save() { b.file.set(encodeFile(&b.saved, !b.void)) }
