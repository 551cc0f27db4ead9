package completeness

import (
	"context"
	"slices"
	"time"
)

const repairEvery = 2 * time.Second

// replaces reports whether a member has a copy from before the loss of another one.
func (c sources) replaces(lost sources) bool {
	return !c.HasLoss && (c.HadCopy || c.CompleteFor > lost.LostFor)
}

// unreplaced returns the members with a loss that no other one replaces. The first of all is this
// node, whose loss lasts until repair has fetched the data.
func unreplaced(all []sources) (found []sources) {
	for i, lost := range all {
		isReplaced := i > 0 && slices.ContainsFunc(all, func(c sources) bool { return c.replaces(lost) })
		if lost.HasLoss && !isReplaced {
			found = append(found, lost)
		}
	}
	return found
}

// Run inherits the loss of the members that this node copies, and replaces lost data from a member
// as soon as it can. It returns when ctx ends.
func (s *Service) Run(ctx context.Context) {
	pause, hasInherited := s.Settings.RoundWAN, false
	for sleep(ctx, pause) {
		if s.CompleteFor() > 0 {
			hasInherited = hasInherited || s.inherit(ctx)
			pause = repairEvery
		}
		s.repair(ctx)
	}
}

// inherit records the loss of a member as this node's own, if it has started empty and so lacks the
// same. The loss would otherwise end when that member leaves. It reports false if it has to try again.
func (s *Service) inherit(ctx context.Context) bool {
	all := []sources{s.ownSources()}
	if all[0].HadCopy || all[0].HasLoss {
		return true
	}
	for _, m := range s.reachable() {
		if m.NonVoter {
			continue
		}
		theirs, err := s.askSources(ctx, m)
		if err != nil {
			return false
		}
		if theirs.HadCopy && !theirs.HasLoss {
			return true
		}
		all = append(all, theirs)
	}
	if lost := unreplaced(all); len(lost) > 0 {
		s.Storage.InheritLoss(time.Now().Add(-lost[0].LostFor))
	}
	return true
}

// repair ends this node's loss, if it has one, and a reachable member has a copy from before it.
func (s *Service) repair(ctx context.Context) {
	if s.Storage.LostAt().IsZero() {
		return
	}
	for _, m := range s.reachable() {
		theirs, err := s.askSources(ctx, m)
		if err == nil && theirs.replaces(s.ownSources()) && s.fetch(ctx, m, true) {
			s.Storage.EndLoss("replaced from " + m.Node)
			return
		}
	}
}
