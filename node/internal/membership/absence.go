package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/support/delay"
)

// A node that has missed a tombstone would bring back what it removed. So a tombstone is kept while
// any node that may return with its data can lack it. A member always may. A former member may
// until the cluster has run without it for ledger.TombstoneTTL, and is then expired. See "Late
// returns" in refill/DESIGN.md.

const (
	absenceStep = time.Minute // between two observations of the roster
	askEvery    = 10          // steps between two calls of peerapi.MethodDepartures

	// settleTime is how long a node has to be back before it counts as having all tombstones. It
	// covers several rounds of anti-entropy, and the removal of its old values from the stores.
	settleTime = time.Hour

	// outOfTouchAfter is shorter than the time after which the cluster can expire this node.
	outOfTouchAfter = ledger.TombstoneTTL - 24*time.Hour
)

// departure is what is known about a former member.
type departure struct {
	Acknowledged int64         `json:"acknowledged"`       // Unix seconds up to which it has the tombstones; 0: unknown
	Remaining    time.Duration `json:"remaining"`          // how much longer the cluster has to run before it expires the node
	Unlisted     time.Duration `json:"unlisted,omitempty"` // for how long the roster has had another entry
}

// departures are keyed by departureOf.
type departures map[string]departure

func departureOf(m gossip.Member) string { return fmt.Sprint(m.Node, "/", m.Counter) }

// absences is saved as JSON.
type absences struct {
	Acknowledged int64      `json:"acknowledged"` // Unix seconds up to which all voters have the tombstones
	InMajority   int64      `json:"in_majority"`  // Service.inMajorityAt, rounded down
	Departures   departures `json:"departures,omitempty"`

	together time.Duration // for how long this run has reached all voters
}

// observe records that the cluster has run for the time passed, and returns the former members to
// expire. now is the cluster's time.
func (a *absences) observe(v *gossip.View, now time.Time, passed time.Duration) (due []string) {
	next := departures{}
	for key, d := range a.Departures { // those that the roster no longer lists may have just returned
		d.Unlisted += passed
		if d.Unlisted <= settleTime {
			next[key] = d
		}
	}
	for _, m := range v.Known {
		if !m.MayReturn {
			continue
		}
		d, isKnown := a.Departures[departureOf(m)]
		if !isKnown {
			d = departure{Acknowledged: a.Acknowledged, Remaining: ledger.TombstoneTTL + passed}
		}
		d.Remaining = max(0, d.Remaining-passed)
		next[departureOf(m)] = d
		if d.Remaining == 0 {
			due = append(due, m.Node)
		}
	}
	a.Departures = next

	a.together += passed
	isAway := func(m gossip.Member) bool { return !m.NonVoter && v.At.Sub(m.ProvenAt) > absenceStep }
	if passed == 0 || slices.ContainsFunc(v.Members, isAway) {
		a.together = 0
	}
	if a.together >= settleTime {
		a.Acknowledged = coarse(now.Add(-settleTime))
	}
	return due
}

// coarse returns a time in Unix seconds, rounded down so that the saved state rarely changes.
func coarse(t time.Time) int64 { return t.Truncate(10 * time.Minute).Unix() }

// merge adds what a peer knows about the same departures. It may have seen more of them.
func (all departures) merge(peer departures) {
	for key, theirs := range peer {
		if d, ok := all[key]; ok {
			d.Acknowledged = max(d.Acknowledged, theirs.Acknowledged)
			d.Remaining = min(d.Remaining, theirs.Remaining)
			all[key] = d
		}
	}
}

// guardedAbsences is shared by Run, the saver of the file and the callers of Acknowledged.
type guardedAbsences struct {
	sync.Mutex
	absences
}

// Acknowledged returns the time up to which every node that may return has the tombstones.
func (s *Service) Acknowledged() crdt.Stamp {
	s.absent.Lock()
	defer s.absent.Unlock()
	until := s.absent.Acknowledged
	for _, d := range s.absent.Departures {
		until = min(until, d.Acknowledged)
	}
	return crdt.StampAt(time.Unix(until, 0))
}

// Run follows the absences of other nodes until ctx ends. Time counts only while this node runs and
// has a majority.
func (s *Service) Run(ctx context.Context) {
	for step := 0; ; step++ {
		began := s.Wall()
		if !delay.Sleep(ctx, absenceStep) {
			return
		}
		passed := absenceStep
		wasSuspended := s.Wall().Sub(began) > 2*absenceStep
		if wasSuspended || !s.Refill.State.Load().Majority || !s.Limiter.CaughtUp() {
			passed = 0
		}
		v, now := s.Gossip.View(), s.Limiter.Now()
		s.absent.Lock()
		due := s.absent.observe(v, now, passed)
		hasDepartures := len(s.absent.Departures) > 0
		s.absent.Unlock()
		for _, node := range due {
			if passed > 0 && s.Gossip.Expire(node) == nil {
				s.Log.Info("a former member has been away for 35 days, and can now return only as a new node", "member", node)
			}
		}
		if hasDepartures && step%askEvery == 0 {
			s.askDepartures(ctx, v)
		}
	}
}

// askDepartures lets a node continue the count of those that were members before it.
func (s *Service) askDepartures(ctx context.Context, v *gossip.View) {
	ctx, cancel := context.WithTimeout(ctx, absenceStep/10)
	defer cancel()
	for _, m := range v.Members {
		isPeer := m.Node != v.Self && !m.NonVoter && s.Refill.State.Load().HasLinkTo(m.Node)
		if !isPeer || !peerapi.Supports(m, peerapi.DeparturesSince) {
			continue
		}
		var theirs departures
		if response, err := s.Gossip.Call(ctx, m, peerapi.MethodDepartures, nil); err == nil && json.Unmarshal(response, &theirs) == nil {
			s.absent.Lock()
			s.absent.Departures.merge(theirs)
			s.absent.Unlock()
		}
	}
}

// answerDepartures responds with this node's departures, in JSON.
func (s *Service) answerDepartures([]byte) ([]byte, error) {
	s.absent.Lock()
	defer s.absent.Unlock()
	return json.Marshal(s.absent.Departures)
}

// MayShare returns an error if this node must not write to the shared stores, because the cluster
// may have expired it. The members would merge its values.
func (s *Service) MayShare() error {
	last := s.inMajorityAt.Load()
	if last == 0 || s.Wall().Sub(time.Unix(last, 0)) < outOfTouchAfter {
		return nil
	}
	return errors.New("this node has not reached a majority for 34 days, so its data may have erased customers; " +
		"it writes to shared stores again once it does; start the other members, or restore the connection to them")
}

// SaveState implements storage.LocalState.
func (s *Service) SaveState() []byte {
	s.absent.Lock()
	defer s.absent.Unlock()
	s.absent.InMajority = coarse(time.Unix(s.inMajorityAt.Load(), 0))
	saved, _ := json.Marshal(s.absent.absences) // it has only numbers and strings
	return saved
}

// LoadState implements storage.LocalState.
func (s *Service) LoadState(saved []byte) error {
	var loaded absences
	if err := json.Unmarshal(saved, &loaded); err != nil {
		return err
	}
	s.absent.absences = loaded
	s.inMajorityAt.Store(loaded.InMajority)
	return nil
}
