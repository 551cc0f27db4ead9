package node

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

const (
	stoppingTimeout = time.Second

	// minKeptVoters is the lowest gossip.voters at which a stopping node keeps its vote. Of two voters, the other would have no majority.
	minKeptVoters = 3
)

// withdraw ends this node's part in the cluster once it has stopped serving: it either leaves, or stays a member, as after a crash. Gossip must
// still be running, unless the cause of the stop is that it has failed.
func (n *Node) withdraw(ctx context.Context, cause error) {
	leaves := false
	if n.isNeeded(ctx) {
		n.log.Info("stopping without leaving the cluster, which would otherwise have fewer voters than gossip.voters", "voters", n.voters())
		n.strict.Stay()
	} else {
		leaves = n.tryLeave(ctx, cause)
	}
	n.refill.Stop(leaves)
	if leaves {
		return
	}
	n.gossip.Stay()
	if n.voters() > 0 {
		n.announceStop(ctx)
	}
}

// isNeeded reports whether this node has to keep its vote, because fewer than gossip.voters other voters keep running. During an upgrade or a
// rollback it does not, because older releases rely on nodes that leave.
func (n *Node) isNeeded(ctx context.Context) bool {
	wanted := n.voters()
	if wanted < minKeptVoters || n.reachesOlder() {
		return false
	}
	running, _ := n.askVoters(ctx)
	return running < wanted
}

// tryLeave gives up this node's votes unless the others need them for a majority, and reports whether it has.
func (n *Node) tryLeave(ctx context.Context, cause error) bool {
	n.strict.Leave(n.refill.State.Load().CanLeave())
	n.storage.HandOver(ctx)
	spared := n.canBeSpared(ctx)
	if !spared && !errors.Is(cause, gossip.ErrForgotten) {
		logStaying(n.log, n.refill.State.Load().Reachable)
	}
	joined := n.refill.State.Load().Members > 0 || n.cfg.NoVote // a start that has failed must keep the saved votes
	return spared && joined && n.strict.Retire()
}

// canBeSpared reports whether the cluster keeps its majority if this node leaves. While a voter is missing, the answer depends on which other nodes are
// stopping.
func (n *Node) canBeSpared(ctx context.Context) bool {
	a := n.refill.State.Load()
	_, missing := a.Votes()
	if !a.CanLeave() || len(missing) == 0 || !a.HasVote(n.cfg.Node) {
		return a.CanLeave()
	}
	running, silent := n.askVoters(ctx)
	return running > len(missing)+silent
}

// askVoters counts the other reachable voters that keep running, and those that do not respond. Each node sets n.stopping before it asks, so of two
// nodes that stop together, at least one learns of the other.
func (n *Node) askVoters(ctx context.Context) (int, int) {
	a := n.refill.State.Load()
	ctx, cancel := context.WithTimeout(ctx, stoppingTimeout)
	defer cancel()
	var running, silent atomic.Int32
	var asking sync.WaitGroup
	for _, m := range n.members() {
		switch {
		case m.Node == n.cfg.Node || !a.HasVote(m.Node) || !a.Reaches(m.Node):
		case m.Version < peerapi.IsStoppingSince:
			running.Add(1)
		default:
			asking.Go(func() {
				response, err := n.gossip.Call(ctx, m, peerapi.MethodIsStopping, nil)
				if _, listed := peerapi.MemberByWriter(n.gossip.View(), m.Writer); err != nil && listed {
					silent.Add(1)
				} else if err == nil && len(response) == 0 {
					running.Add(1)
				}
			})
		}
	}
	asking.Wait()
	return int(running.Load()), int(silent.Load())
}

// logStaying logs why a stopping node remains a member of the cluster. reachable is the number of reachable members, including this node. The last node
// of a shutdown logs no warning, because no other node is affected. If it is merely cut off, the others report it as missing.
func logStaying(log *slog.Logger, reachable int) {
	if reachable <= 1 {
		log.Info("stopping without leaving the cluster: no other member is reachable")
		return
	}
	log.Warn("stopping without leaving the cluster: another member is unreachable, and the remaining nodes would lose their majority")
}

// answerIsStopping responds with one byte if this node is stopping, and otherwise with none. With gossip.voters, a node that is still starting
// responds like one that stops, because it cannot take the caller's place yet.
func (n *Node) answerIsStopping([]byte) ([]byte, error) {
	if n.stopping.Load() || n.voters() > 0 && !n.voteWait.over.Load() {
		return []byte{1}, nil
	}
	return nil, nil
}

// announceStop tells the reachable members that this run allows no more requests. One that misses the call treats the stop as a crash.
func (n *Node) announceStop(ctx context.Context) {
	a, request := n.refill.State.Load(), binary.BigEndian.AppendUint64(nil, uint64(n.writer))
	ctx, cancel := context.WithTimeout(ctx, stoppingTimeout)
	defer cancel()
	var telling sync.WaitGroup
	for _, m := range n.members() {
		if m.Node != n.cfg.Node && m.Version >= peerapi.VotersSince && a.HasLinkTo(m.Node) {
			telling.Go(func() { _, _ = n.gossip.Call(ctx, m, peerapi.MethodStopped, request) })
		}
	}
	telling.Wait()
}

// answerStopped handles the call of announceStop. The request is the caller's writer ID, in eight bytes.
func (n *Node) answerStopped(request []byte) ([]byte, error) {
	if len(request) < 8 {
		return nil, errors.New("the announcement of a stop has no writer")
	}
	n.refill.NoteEnded(binary.BigEndian.Uint64(request))
	return nil, nil
}
