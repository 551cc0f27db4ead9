// Package membership decides when this node and others leave the cluster, and whether this node may
// return. Package gossip keeps the list of members, and package refill their votes.
// refill/DESIGN.md has the rules.
//
//	leave.go   whether a stopping node leaves, or keeps its vote
//	evict.go   removing silent members, and rejoining
//	absence.go how long tombstones are kept for absent nodes
//	forget.go  removing a member on an operator's request
//	voters.go  the setting gossip.voters
package membership

import (
	"log/slog"
	"sync/atomic"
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

// Service is one node's part in the membership. All exported fields must be set before its first
// use. It is safe for concurrent use, except for Tick.
type Service struct {
	Settings *config.Config
	Writer   uint64 // the ID of this run of the node
	Isolated bool   // the node has no gossip port
	Status   func() lifecycle.Status
	Wall     func() time.Time

	Gossip  *gossip.Gossip
	Refill  *refill.Clock
	Limiter *limiter.Limiter
	Strict  *strict.Service
	Storage *storage.Service
	Log     *slog.Logger

	inMajorityAt atomic.Int64 // Unix seconds at which this node last had a majority; 0: unknown
	absent       guardedAbsences

	// Tick owns the rest.
	looked     time.Time                // when it last looked for silent members
	silent     map[uint64]time.Duration // how long members have been silent, by writer
	hasAdvised bool                     // see adviseVoters
}

// Open is called before the first Tick. endedMS is when the previous run ended, in Unix
// milliseconds, or 0. It stands in for the last majority if LoadState had none.
func (s *Service) Open(endedMS int64) {
	s.inMajorityAt.CompareAndSwap(0, endedMS/1000)
}

// Tick follows each tick of the refill clock. before is the state of the previous one.
func (s *Service) Tick(now time.Time, v *gossip.View, before *refill.Authority) {
	s.adviseVoters()
	s.forgetSilent(now, v)
	s.followVotes(v, before)
}

// Handlers returns the handlers for the calls of peers.
func (s *Service) Handlers() map[gossip.Method]gossip.Handler {
	return map[gossip.Method]gossip.Handler{
		peerapi.MethodIsStopping: s.answerIsStopping, peerapi.MethodStopped: s.answerStopped, peerapi.MethodDepartures: s.answerDepartures,
	}
}
