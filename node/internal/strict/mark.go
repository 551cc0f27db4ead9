package strict

import (
	"bytes"
	"context"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/election"
)

// A voter normally confirms before its journal is synced, so after a restart it may have forgotten something, and counts for nothing. While another
// voter is missing, that would cost the majority. So it then syncs before it confirms, and leaves a mark in the journal that says so. For a run
// that finds the mark, the restart was only a pause.

const (
	markAfter   = 1500 * time.Millisecond // that a voter has been missing; a takeover should not have to wait for syncs
	unmarkAfter = 10 * time.Second        // that none has, so that a flapping link does not fill the journal
)

// markNote is what a mark says.
type markNote struct {
	writer  uint64
	synced  election.Epoch
	origins []uint64
}

type markPhase uint8

const (
	unmarked  markPhase = iota
	inherited           // from the previous run, and not verified yet
	preparing           // the state is being journaled
	marked
	retired // this node is leaving the cluster
)

// marker is the state of the mark. Service.mu guards it.
type marker struct {
	phase    markPhase
	note     markNote
	attempt  int // of preparing
	degraded bool
	since    time.Time // when degraded last changed
}

// inheritMark reads the mark of the previous run.
func (s *Service) inheritMark() {
	encoded, _ := s.Journal.Mark()
	note, err := decodeMarkNote(encoded)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || s.NonVoter || s.marker.phase == retired {
		s.dropMark()
		return
	}
	s.marker.phase, s.marker.note = inherited, note
}

// claimMark makes an inherited mark this run's own, unless the member list shows another run in between. It does not wait until the data is loaded,
// so that a crash during the start loses nothing. Caller holds mu.
func (s *Service) claimMark() {
	m, v := &s.marker, s.Peers.View()
	switch {
	case m.phase != inherited || m.note.writer == s.Writer || v.Phase == gossip.Joining:
	case m.note.writer == v.Resumes:
		m.note.writer = s.Writer
		s.Journal.SetMark(m.note.encode())
	default:
		s.dropMark()
	}
}

// resume makes this node count as it did before the restart, if it has a valid mark. Its data must be loaded. Caller holds mu.
func (s *Service) resume() {
	m := &s.marker
	if s.claimMark(); m.phase != inherited {
		return
	}
	if m.note.writer == s.Writer && s.SnapshotIntact() && s.election.Resume(m.note.synced, m.note.origins) {
		m.phase, m.since = marked, time.Now()
		s.Log.Info("the journal has every decision on strict limits that this node confirmed, so it still counts as a voter")
	} else {
		s.dropMark()
	}
}

// followMark saves or removes the mark as the voters come and go.
func (s *Service) followMark(ctx context.Context) {
	hasStrict := s.Limiter.HasStrict()
	s.mu.Lock()
	defer s.mu.Unlock()
	m, own := &s.marker, s.election.Status()
	if degraded := s.election.IsDegraded(); degraded != m.degraded {
		m.degraded, m.since = degraded, time.Now()
	}
	complete := hasStrict && own.Informed() && !own.Failing
	switch note := (markNote{s.Writer, own.Synced, own.Origins}); {
	case m.phase == retired:
	case m.phase == inherited:
		s.claimMark()
	case m.phase == unmarked:
		if complete && m.degraded && time.Since(m.since) >= markAfter && s.Journal.PrepareMark() {
			s.prepareMark(ctx)
		}
	case !complete || !m.degraded && time.Since(m.since) >= unmarkAfter:
		s.dropMark()
	case m.phase == marked && !bytes.Equal(note.encode(), m.note.encode()):
		m.note = note
		s.Journal.SetMark(note.encode())
	}
}

// prepareMark journals the state, so that the mark does not depend on what has happened to the disk before. Caller holds mu.
func (s *Service) prepareMark(ctx context.Context) {
	m := &s.marker
	m.attempt++
	m.phase, m.note = preparing, markNote{}
	attempt := m.attempt
	s.spawn(func() {
		err := s.journalAll(ctx, func() {})
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case m.phase != preparing || m.attempt != attempt:
		case err != nil:
			s.dropMark()
		default:
			m.phase = marked // followMark saves it
			s.poke()
		}
	})
}

// dropMark starts to remove the mark. Caller holds mu.
func (s *Service) dropMark() {
	if s.marker.phase != retired {
		s.marker.phase, s.marker.since = unmarked, time.Now()
	}
	s.Journal.SetMark(nil)
}

// Retire removes the mark for good, and tells whether that is on the disk. Only then may this node leave the cluster: the others may continue
// without it, and without a majority of the voters that it knows.
func (s *Service) Retire() bool {
	s.mu.Lock()
	s.marker.phase = retired
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), saveHungAfter)
	defer cancel()
	err := s.Journal.SetMark(nil).Wait(ctx)
	if err != nil {
		s.Log.Error("stopping without leaving the cluster, because the journal cannot be written", "err", err)
	}
	return err == nil
}
