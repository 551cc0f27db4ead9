package legacy

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// electionTimeout is how long several older voters may be unable to elect a coordinator before a
// founder takes over from them.
const electionTimeout = 3 * time.Second

type phase uint8

const (
	fencing   phase = iota // the older voters save a higher term, which freezes their decisions and their list of voters
	delisting              // the older voters save a voter list that excludes them, so they cannot elect a coordinator again
	copying
	finished
)

// takeover is a founder's attempt to take over strict limits from the nodes of an older release.
type takeover struct {
	term        term // the term that stops the older nodes from deciding; zero if there are none
	phase       phase
	olderVoters int // the number of older voters when the takeover began
	cancel      context.CancelFunc
	sources     []*member // the nodes to copy from; this field and the next two are set when fencing ends
	epoch       epoch     // the last epoch of the older nodes' election
	excused     bool
}

// awaits reports whether m is a reachable older node that has not yet saved what the current phase
// requires. Its status shows this, because an older node announces only what is on its disk.
func (t *takeover) awaits(m *member) bool {
	if t == nil || !m.older || m.status == nil {
		return false
	}
	switch t.phase {
	case fencing:
		return m.status.term != t.term
	case delisting:
		return m.status.epoch.term != t.term || len(m.status.unmerged) > 0
	}
	return false
}

// takeOver advances the takeover as far as possible, and starts one if it is due. It reports
// whether the older nodes can no longer elect a coordinator and this node has all their decisions.
func (b *Bridge) takeOver(ctx context.Context, s *survey) bool {
	if b.takeover != nil && b.hasFailed(s) {
		b.abandon()
	}
	if b.takeover == nil {
		if !b.own.Founder || !b.isDue(s) {
			return false
		}
		b.begin(s)
	}
	t := b.takeover
	if t.phase == fencing && !slices.ContainsFunc(s.sources(), t.awaits) {
		t.phase, t.sources = delisting, s.sources()
		t.epoch, t.excused = b.saved.epoch, s.hasInformedMajority()
	}
	if t.phase == delisting && !slices.ContainsFunc(t.sources, t.awaits) {
		b.startCopies(ctx, t)
	}
	return t.phase == finished
}

func (b *Bridge) isDue(s *survey) bool {
	unasked := func(m *member) bool { return b.asks(m) && m.isRunning() && !b.peer(m.Writer).polled }
	if slices.ContainsFunc(s.members, unasked) || !s.isQuorum() {
		return false
	}
	return s.olderVoters() <= 1 || len(s.reachableOlder()) == 0 || time.Since(b.electedAt) > electionTimeout
}

func (b *Bridge) begin(s *survey) {
	b.takeover = &takeover{olderVoters: s.olderVoters(), cancel: func() {}}
	if len(s.reachableOlder()) == 0 {
		return
	}
	b.saved.term = term{b.saved.term.number + 1, b.cfg.Writer, placeholder}
	b.takeover.term = b.saved.term
	b.presented = history{}
	b.cfg.Log.Info("taking over strict limits from the nodes of an older release")
}

func (b *Bridge) hasFailed(s *survey) bool {
	t := b.takeover
	overtaken := slices.ContainsFunc(s.reachableOlder(), func(m *member) bool { return m.status.term.compare(t.term) > 0 })
	lost := func(m *member) bool { return !s.isPresent(m.id) || s.member(m.id).Writer != m.Writer }
	switch {
	case s.olderVoters() > t.olderVoters: // another older node has become a voter, and this attempt would miss its decisions
		return true
	case t.phase == fencing:
		return !b.own.Founder || overtaken || !s.isQuorum()
	case b.saved.isElected() && b.saved.epoch != t.epoch:
		return true
	case t.phase == delisting:
		return overtaken || slices.ContainsFunc(t.sources, lost)
	}
	return false
}

func (b *Bridge) abandon() {
	if b.takeover != nil {
		b.takeover.cancel()
		b.takeover = nil
	}
}

func (b *Bridge) startCopies(ctx context.Context, t *takeover) {
	if len(t.sources) == 0 {
		t.phase = finished
		return
	}
	t.phase = copying
	ctx, t.cancel = context.WithCancel(ctx)
	b.tasks.Go(func() {
		defer b.cfg.Wake()
		err := b.copyFrom(ctx, t.sources)
		b.mu.Lock()
		defer b.mu.Unlock()
		if err == nil {
			t.phase = finished
		} else if b.takeover == t {
			b.abandon()
		}
	})
}

// copyFrom copies the state of all sources in parallel. After a failure it sleeps before it
// returns, which delays the next attempt. The caller must not hold mu.
func (b *Bridge) copyFrom(ctx context.Context, sources []*member) error {
	var copies errgroup.Group
	for _, m := range sources {
		copies.Go(func() error { return b.cfg.Copy(ctx, m.Member) })
	}
	err := copies.Wait()
	if err != nil {
		b.cfg.Log.Debug("cannot copy the state of strict limits", "err", err)
		select {
		case <-ctx.Done():
		case <-time.After(silence / 2):
		}
	}
	return err
}
