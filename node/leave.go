package node

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

const (
	answersStoppingSince = 5 // the gossip version from which nodes answer methodIsStopping
	stoppingTimeout      = time.Second
)

// canBeSpared reports whether the cluster keeps its majority if this node leaves. While a voter is missing, the answer depends on which other nodes are
// stopping, so it asks them. Each node sets n.stopping before it asks, so of two nodes that stop together, at least one learns of the other.
func (n *Node) canBeSpared(ctx context.Context) bool {
	a := n.refill.State.Load()
	_, missing := a.Votes()
	if !a.CanLeave() || len(missing) == 0 || !a.HasVote(n.cfg.Node) {
		return a.CanLeave()
	}
	ctx, cancel := context.WithTimeout(ctx, stoppingTimeout)
	defer cancel()
	var running, silent atomic.Int32
	var asking sync.WaitGroup
	for _, m := range n.members() {
		switch {
		case m.Node == n.cfg.Node || !a.HasVote(m.Node) || !a.Reaches(m.Node):
		case m.Version < answersStoppingSince:
			running.Add(1)
		default:
			asking.Go(func() {
				response, err := n.gossip.Call(ctx, m, methodIsStopping, nil)
				if _, listed := memberByWriter(n.gossip.View(), m.Writer); err != nil && listed {
					silent.Add(1)
				} else if err == nil && len(response) == 0 {
					running.Add(1)
				}
			})
		}
	}
	asking.Wait()
	return int(running.Load()) > len(missing)+int(silent.Load())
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

// answerIsStopping responds with one byte if this node is stopping, and otherwise with none.
func (n *Node) answerIsStopping([]byte) ([]byte, error) {
	if n.stopping.Load() {
		return []byte{1}, nil
	}
	return nil, nil
}
