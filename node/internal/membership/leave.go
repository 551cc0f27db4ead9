package membership

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/peerapi"
)

const (
	stoppingTimeout = time.Second

	// minKeptVoters is the lowest gossip.voters at which a stopping node keeps its vote. Of two
	// voters, the other would have no majority.
	minKeptVoters = 3
)

// Withdraw gives up this node's votes once it has stopped serving, and reports whether it has. If
// not, the node has to Stay. Gossip must still be running, unless the cause of the stop is that it
// has failed.
func (s *Service) Withdraw(ctx context.Context, cause error) (leaves bool) {
	if !s.isNeeded(ctx) {
		return s.tryLeave(ctx, cause)
	}
	s.Log.Info("stopping without leaving the cluster, which would otherwise have fewer voters than gossip.voters", "voters", s.Voters())
	s.Strict.Stay()
	return false
}

// Stay keeps this node a member when gossip ends, as after a crash.
func (s *Service) Stay(ctx context.Context) {
	s.Gossip.Stay()
	if s.Voters() > 0 {
		s.announceStop(ctx)
	}
}

// isNeeded reports whether this node has to keep its vote, because fewer than gossip.voters other
// voters keep running.
func (s *Service) isNeeded(ctx context.Context) bool {
	wanted := s.Voters()
	if wanted < minKeptVoters {
		return false
	}
	running, _ := s.askVoters(ctx)
	return running < wanted
}

// tryLeave gives up this node's votes unless the others need them for a majority, and reports
// whether it has.
func (s *Service) tryLeave(ctx context.Context, cause error) bool {
	s.Strict.Leave(s.Refill.State.Load().CanLeave())
	s.Storage.HandOver(ctx)
	spared := s.canBeSpared(ctx)
	if !spared && !errors.Is(cause, gossip.ErrForgotten) {
		logStaying(s.Log, s.Refill.State.Load().Reachable)
	}
	joined := s.Refill.State.Load().Members > 0 || s.Settings.NoVote // a start that has failed must keep the saved votes
	return spared && joined && s.Strict.Retire()
}

// canBeSpared reports whether the cluster keeps its majority if this node leaves. While a voter is
// missing, the answer depends on which other nodes are stopping.
func (s *Service) canBeSpared(ctx context.Context) bool {
	a := s.Refill.State.Load()
	_, missing := a.Votes()
	if !a.CanLeave() || len(missing) == 0 || !a.HasVote(s.Settings.Node) {
		return a.CanLeave()
	}
	running, silent := s.askVoters(ctx)
	return running > len(missing)+silent
}

// askVoters counts the other reachable voters that keep running, and those that do not respond.
// Each node is Withdrawing before it asks, so of two nodes that stop together, at least one learns
// of the other.
func (s *Service) askVoters(ctx context.Context) (int, int) {
	a := s.Refill.State.Load()
	ctx, cancel := context.WithTimeout(ctx, stoppingTimeout)
	defer cancel()
	var running, silent atomic.Int32
	var asking sync.WaitGroup
	for _, m := range s.Gossip.View().Members {
		if m.Node == s.Settings.Node || !a.HasVote(m.Node) || !a.Reaches(m.Node) {
			continue
		}
		asking.Go(func() {
			response, err := s.Gossip.Call(ctx, m, peerapi.MethodIsStopping, nil)
			if _, listed := peerapi.MemberByWriter(s.Gossip.View(), m.Writer); err != nil && listed {
				silent.Add(1)
			} else if err == nil && len(response) == 0 {
				running.Add(1)
			}
		})
	}
	asking.Wait()
	return int(running.Load()), int(silent.Load())
}

// logStaying logs why a stopping node remains a member of the cluster. reachable is the number of
// reachable members, including this node. The last node of a shutdown logs no warning, because no
// other node is affected. If it is merely cut off, the others report it as missing.
func logStaying(log *slog.Logger, reachable int) {
	if reachable <= 1 {
		log.Info("stopping without leaving the cluster: no other member is reachable")
		return
	}
	log.Warn("stopping without leaving the cluster: another member is unreachable, and the remaining nodes would lose their majority")
}

// answerIsStopping responds with one byte if this node is stopping, and otherwise with none. With
// gossip.voters, a node that is still starting responds like one that stops, because it cannot take
// the caller's place yet.
func (s *Service) answerIsStopping([]byte) ([]byte, error) {
	if status := s.Status(); status.Reached(lifecycle.Withdrawing) || s.Voters() > 0 && !status.Reached(lifecycle.Serving) {
		return []byte{1}, nil
	}
	return nil, nil
}

// announceStop tells the reachable members that this run allows no more requests. One that misses
// the call treats the stop as a crash.
func (s *Service) announceStop(ctx context.Context) {
	a, request := s.Refill.State.Load(), binary.BigEndian.AppendUint64(nil, s.Writer)
	ctx, cancel := context.WithTimeout(ctx, stoppingTimeout)
	defer cancel()
	var telling sync.WaitGroup
	for _, m := range s.Gossip.View().Members {
		if m.Node != s.Settings.Node && a.HasLinkTo(m.Node) {
			telling.Go(func() { _, _ = s.Gossip.Call(ctx, m, peerapi.MethodStopped, request) })
		}
	}
	telling.Wait()
}

// answerStopped handles the call of announceStop. The request is the caller's writer ID, in eight
// bytes.
func (s *Service) answerStopped(request []byte) ([]byte, error) {
	if len(request) < 8 {
		return nil, errors.New("the announcement of a stop has no writer")
	}
	writer := binary.BigEndian.Uint64(request)
	s.Refill.NoteEnded(writer)
	s.Gossip.NoteStopping(writer)
	// A member of the previous release does not say that it has handed over. Its frames show that,
	// and it sends them while it waits for this response.
	for end := time.Now().Add(stoppingTimeout); time.Now().Before(end); time.Sleep(s.Settings.RoundRegion) {
		m, isMember := peerapi.MemberByWriter(s.Gossip.View(), writer)
		if !isMember || m.HasHandedOver || peerapi.Supports(m, peerapi.CatchUpSince) {
			break
		}
	}
	return nil, nil
}
