// Package completeness tells whether a node has everything that any node has acknowledged, which an
// export needs. node/DESIGN.md has the rules.
//
//	completeness.go  the answer
//	members.go       catching up with one member
//	sources.go       where the members' data has come from
//	loss.go          damaged snapshots, and their repair
package completeness

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/strict"
)

// maxWait bounds Gap while data keeps arriving.
const maxWait = 2 * time.Minute

// Service is safe for concurrent use. All fields are required.
type Service struct {
	Settings    *config.Config
	Status      func() lifecycle.Status
	CompleteFor func() time.Duration // how long this run has had a complete copy, or 0

	Gossip  *gossip.Gossip
	Refill  *refill.Clock
	Limiter *limiter.Limiter
	Strict  *strict.Service
	Storage *storage.Service
}

// Handlers returns the handlers for the calls of exporting peers.
func (s *Service) Handlers() map[gossip.Method]gossip.Handler {
	return map[gossip.Method]gossip.Handler{peerapi.MethodCatchUpWith: s.answerCatchUpWith, peerapi.MethodSources: s.answerSources}
}

// Gap fetches what any node has acknowledged before the call, and returns what it could not get.
// With isStrict, that includes the decisions of strict limits.
func (s *Service) Gap(ctx context.Context, isStrict bool) lifecycle.Gap {
	if gap := s.Status().Gap(); gap.Exists() {
		return gap
	}
	if ctx.Err() != nil { // the members would send their items for nobody
		return lifecycle.Gap{Members: true}
	}
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	var gap lifecycle.Gap
	if isStrict && s.Limiter.HasStrict() {
		// The leader gossips what it has applied, so this precedes the members.
		gap.Strict = !s.Strict.Commit(nil)
	}
	s.repair(ctx)
	members, results := s.catchUpWithAll(ctx)

	all := []sources{s.ownSources()}
	var lagging []string
	voters, missing := 0, 0
	a := s.Refill.State.Load()
	for _, m := range members {
		r := results[m.Writer]
		all = append(all, r.Sources)
		if !r.IsCaughtUp {
			lagging = append(lagging, m.Node)
		}
		if !m.NonVoter && !a.IsReplaced(m.Node) {
			voters++
			if !r.IsCaughtUp {
				missing++
			}
		}
	}
	gap.Lagging = strings.Join(lagging, ", ")
	gap.IsMinority = missing > 0 && 2*missing >= voters
	gap.Stores, gap.PeerStore = s.unreadStores(all)
	var damaged []string
	for _, lost := range unreplaced(all) {
		damaged = append(damaged, lost.Node)
	}
	gap.Damaged = strings.Join(damaged, ", ")
	return gap
}

// catchUpWithAll returns the members that it has asked, with this node, and the results by writer ID.
//
// Catching up with a member also brings its roster, so a second round asks the members that are new.
// Any that appear after that have joined after the call.
func (s *Service) catchUpWithAll(ctx context.Context) (members []gossip.Member, results map[uint64]result) {
	results = map[uint64]result{}
	for round := 0; round < 2; round++ {
		members = s.Gossip.View().Members
		s.catchUpWithNew(ctx, members, results)
		hasVanished := func(m gossip.Member) bool {
			_, isMember := peerapi.MemberByWriter(s.Gossip.View(), m.Writer)
			return !isMember && !results[m.Writer].IsCaughtUp
		}
		if ctx.Err() == nil && slices.ContainsFunc(members, hasVanished) { // its last changes may be on any other
			clear(results)
			round = -1
		}
	}
	return members, results
}

// catchUpWithNew adds a result for each member that has none.
func (s *Service) catchUpWithNew(ctx context.Context, members []gossip.Member, results map[uint64]result) {
	found := make([]result, len(members))
	var peers sync.WaitGroup
	for i, m := range members {
		var isKnown bool
		if found[i], isKnown = results[m.Writer]; !isKnown {
			peers.Go(func() { found[i] = s.catchUpWith(ctx, m) })
		}
	}
	peers.Wait()
	for i, m := range members {
		results[m.Writer] = found[i]
	}
}
