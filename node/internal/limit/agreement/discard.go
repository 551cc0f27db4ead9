package agreement

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

const (
	askTimeout = time.Second
	maxAsks    = 10 // how often a node asks its peers for the list of one set, once per reviewEvery
)

// discards remembers which names earlier files had in their list discard, because a name that stays
// in the list must not excuse a later edit. The list is not part of the set of limits, which the
// previous release must be able to read.
type discards struct {
	mu sync.Mutex
	discardState
}

// discardState is stored in the data directory, and is the response to peerapi.MethodDiscards.
// Unknown fields are ignored.
type discardState struct {
	Edition crdt.Edition `json:"edition"`
	Listed  []string     `json:"listed,omitempty"` // by the file of Edition, which may be a peer's
	Own     []string     `json:"own,omitempty"`    // by the last file that this node has accepted

	// Unproven is the list of the file with which the node started on an empty disk. Only a peer can
	// tell whether the previous file lacked those names.
	Unproven []string `json:"unproven,omitempty"`

	// Untried is the file that the node enforces during a trial. If the node restarts, its saved
	// limits are that file's, and nobody has judged them.
	Untried crdt.Edition `json:"untried,omitzero"`
}

func (d *discards) update(change func(*discardState)) discardState {
	d.mu.Lock()
	defer d.mu.Unlock()
	change(&d.discardState)
	return d.discardState
}

func (d *discards) get() discardState { return d.update(func(*discardState) {}) }

// SaveState implements storage.LocalState.
func (a *Agreement) SaveState() []byte {
	s := a.discards.get()
	if reflect.ValueOf(s).IsZero() {
		return nil
	}
	saved, _ := json.Marshal(s) // it has only numbers and strings
	return saved
}

// LoadState implements storage.LocalState. It must be called before Start.
func (a *Agreement) LoadState(saved []byte) (err error) {
	a.discards.update(func(s *discardState) { err = json.Unmarshal(saved, s) })
	return err
}

// AnswerDiscards handles peerapi.MethodDiscards, whose request is empty.
func (a *Agreement) AnswerDiscards([]byte) ([]byte, error) { return json.Marshal(a.discards.get()) }

// noteAccepted records the list of a file that the node has accepted. Caller holds mu.
func (a *Agreement) noteAccepted(file *crdt.Set, list []string) {
	active := a.InForce()
	a.discards.update(func(s *discardState) {
		s.Own, s.Unproven = list, nil
		if file.Edition.Version() == active.Edition.Version() && file.Same(active) {
			s.Edition, s.Listed = active.Edition, list
		}
	})
}

// forgetUnlisted makes the names that a file lacks usable again, even if that file is rejected.
func (a *Agreement) forgetUnlisted(list []string) {
	isUnlisted := func(name string) bool { return !slices.Contains(list, name) }
	a.discards.update(func(s *discardState) {
		s.Listed = slices.DeleteFunc(slices.Clone(s.Listed), isUnlisted)
		s.Own = slices.DeleteFunc(slices.Clone(s.Own), isUnlisted)
		s.Unproven = slices.DeleteFunc(slices.Clone(s.Unproven), isUnlisted)
	})
}

// discardEntry returns the entry that excuses an edit of a limit only in one version of the file.
func discardEntry(limit string, version uint64) string { return fmt.Sprintf("%s@%d", limit, version) }

// excuses reports whether a file may discard a limit's data under the working limits. A name without
// a version needs the list of those limits, unless the peers have been asked for it.
func (a *Agreement) excuses(e *edit, limit string) bool {
	version := e.file.Edition.Version()
	if slices.Contains(e.discard, discardEntry(limit, version)) && version > e.working.Edition.Version() {
		return true
	}
	s := a.discards.get()
	isKnown := s.Edition == e.working.Edition
	previous := s.Unproven
	if isKnown {
		previous = s.Listed
	}
	isStale := slices.Contains(s.Own, limit) || slices.Contains(previous, limit)
	return slices.Contains(e.discard, limit) && !isStale && (isKnown || e.hasAsked)
}

// AskForDiscards fetches the list of the active limits from a peer, and reports whether the node has
// it.
func (a *Agreement) AskForDiscards(ctx context.Context) bool {
	active, v := a.InForce().Edition, a.View()
	if a.discards.get().Edition == active {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var asks sync.WaitGroup
	for _, m := range v.Members {
		if m.Node != v.Self && peerapi.Supports(m, peerapi.DiscardsSince) {
			asks.Go(func() {
				if a.askMember(ctx, m, active) {
					cancel()
				}
			})
		}
	}
	asks.Wait()
	return a.discards.get().Edition == active
}

func (a *Agreement) askMember(ctx context.Context, m gossip.Member, active crdt.Edition) bool {
	var theirs discardState
	response, err := a.data.Call(ctx, m, peerapi.MethodDiscards, nil)
	if err != nil || json.Unmarshal(response, &theirs) != nil || theirs.Edition != active {
		return false
	}
	a.discards.update(func(s *discardState) {
		if s.Edition != active && a.InForce().Edition == active {
			s.Edition, s.Listed = active, theirs.Listed
		}
	})
	return true
}

// TrackDiscards fetches the list of each set that comes from a peer, so that the list outlives that
// peer. It returns when ctx is done.
func (a *Agreement) TrackDiscards(ctx context.Context) {
	var retry <-chan time.Time
	for asks := 0; ; asks++ {
		select {
		case <-a.adopted:
			asks = 0
		case <-retry:
		case <-ctx.Done():
			return
		}
		retry = nil
		if !a.AskForDiscards(ctx) && asks < maxAsks {
			retry = time.After(reviewEvery)
		}
	}
}
