package strict

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/internal/strict/election"
)

// outage is what the log has said about the coordinator. Only Run uses it.
type outage struct {
	since    time.Time // when this node last reached one, or needed none
	warned   string
	warnedAt time.Time
}

// reason is why there is no coordinator.
type reason struct {
	text    string
	forData bool
}

// Unavailable says why this node denies all requests to strict limits, or returns "". An ordinary takeover is too short to be reported.
func (s *Service) Unavailable() string {
	why := s.why.Load()
	if why == nil || s.Available() {
		return ""
	}
	return "this node denies all requests to strict limits, because " + why.text
}

// waitsForData tells whether the reason for that is that this node may have missed their data.
func (s *Service) waitsForData() bool {
	why := s.why.Load()
	return why != nil && why.forData && !s.Available()
}

// noteOutage records why there is no coordinator, and logs that once it has lasted for longer than a takeover. waitsFor is the data that
// this node lacks, if any.
func (s *Service) noteOutage(now time.Time, waitsFor string) {
	o := &s.outage
	if idle := !s.Limiter.HasStrict() || !s.Limiter.CaughtUp() || o.since.IsZero(); idle || s.Available() {
		if o.warned != "" && !idle {
			s.Log.Info("strict limits have a coordinator again", "coordinator", s.Coordinator())
		}
		*o = outage{since: now}
		s.why.Store(nil)
		return
	}
	lasts := now.Sub(o.since) > Deadline && !s.status().Leaving
	switch err := s.DiskFailure(); {
	case waitsFor != "":
		s.why.Store(&reason{waitsFor, true})
	case !lasts:
		s.why.Store(nil)
	case err != nil:
		s.why.Store(&reason{text: fmt.Sprintf("they have no coordinator, and it cannot write to its data directory (%v); repair the disk", err)})
	default:
		s.why.Store(&reason{text: s.missingVoters()})
	}
	if text := s.Unavailable(); lasts && text != "" && text != o.warned && now.Sub(o.warnedAt) > Deadline {
		o.warned, o.warnedAt = text, now
		s.Log.Warn(text)
	}
}

// isBlocked tells whether this node has been waiting for data for longer than a request can.
func (s *Service) isBlocked() bool { return s.waitsForData() && time.Since(s.outage.since) > Deadline }

// awaitedVoters says which voters a takeover needs although they are not members that have simply failed, or returns "".
func (s *Service) awaitedVoters() string {
	s.mu.Lock()
	ids, met := s.election.Awaited(), len(s.election.Status().Unmerged) > 0
	s.mu.Unlock()
	switch missing := s.nodesWhere(func(id election.ID) bool { return slices.Contains(ids, id) }); {
	case met && len(missing) > 0:
		return fmt.Sprintf("two clusters have met, and it needs the usage from %s; %s", names(missing), s.startOrForget(missing))
	case met:
		return "two clusters have met, and " + s.missingVoters()
	case len(missing) > 0:
		return fmt.Sprintf("several voters stopped together, and %s may have continued apart; %s", names(missing), s.startOrForget(missing))
	}
	return ""
}

// missingVoters says which members keep a takeover from succeeding.
func (s *Service) missingVoters() string {
	s.mu.Lock()
	missing, underWay := s.nodesWhere(s.election.Misses), s.election.CanRecover()
	failing := s.nodesWhere(s.election.IsFailing)
	s.mu.Unlock()
	a := s.Refill.State.Load()
	if gone := slices.DeleteFunc(slices.Clone(missing), a.HasLinkTo); len(gone) > 0 { // forget rejects the others, which may only be slow
		missing = gone
	}
	switch {
	case !underWay && len(failing) > 0:
		return fmt.Sprintf("they have no coordinator: %s cannot write to the data directory; repair the disk", names(failing))
	case !underWay && len(missing) > 0:
		return fmt.Sprintf("they have no coordinator: it does not reach %s, which may have usage that the other voters lack; %s", names(missing), s.startOrForget(missing))
	}
	return "they have no coordinator yet: the voters are still loading or copying their data"
}

// nodesWhere returns the names of the present and former members that meet a condition.
func (s *Service) nodesWhere(condition func(election.ID) bool) (nodes []string) {
	for _, m := range s.Peers.View().Known {
		if condition(idOf(m.Node)) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// maxNames is how many nodes a message names.
const maxNames = 20

// startOrForget returns the advice for missing nodes. It ends with the command, so that an operator can copy it.
func (s *Service) startOrForget(missing []string) string {
	command := "openclaw-edge forget " + strings.Join(missing[:min(len(missing), maxNames)], " ")
	if !s.Refill.State.Load().Majority {
		command += " --force"
	}
	return "start or reconnect the missing nodes; only if they are permanently gone, run: " + command
}

func names(all []string) string {
	if len(all) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:maxNames], ", "), len(all)-maxNames)
	}
	return strings.Join(all, ", ")
}
