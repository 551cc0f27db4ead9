package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/replica"
)

// Snapshots are divided into segments, which the members share out among themselves to save. A node that has left the cluster is responsible for
// every segment, so its final snapshot is a complete copy of the data. Non-voters stop too often to afford that. They hand their changes over to a
// voter, their successor, which saves the changes together with its own.

const (
	handoverTimeout = 2 * time.Second // after this time, the node gives up and writes its own final snapshot
	handoverPoll    = 10 * time.Millisecond
)

// keptSegments wraps a node's segments so that the node can hand them over to a successor instead of saving them.
type keptSegments struct {
	*replica.Segments
	keeper *keeper
}

// Owns reports whether this node must save a snapshot segment. It returns false for all segments while the voter that has promised to save this
// node's changes, its successor, is still a member. With gossip.voters, a node that stops may stay a member. It still saves all segments, like
// one that leaves, because their owners may be stopping too.
func (s keptSegments) Owns(segment int) bool {
	if s.keeper.n.voters() > 0 && s.Refill.Stopping() {
		return true
	}
	_, handedOver := memberByWriter(s.View(), s.keeper.successor.Load())
	return !handedOver && s.Segments.Owns(segment)
}

func memberByWriter(v *gossip.View, writer uint64) (gossip.Member, bool) {
	i := slices.IndexFunc(v.Members, func(m gossip.Member) bool { return m.Writer == writer })
	if i < 0 {
		return gossip.Member{}, false
	}
	return v.Members[i], true
}

// handOver looks for the successor of a non-voter that has stopped serving. The successor is a voter that has acknowledged the non-voter's changes, and
// then confirms that it will save them. Gossip must still be running.
func (k *keeper) handOver(ctx context.Context) {
	if k == nil || !k.n.cfg.NoVote || !k.stores.Shared || !k.rounds.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	stopped := time.Now()
	// Wait for a gossip round that began after the node stopped serving, because that round has queued the last changes for the peers.
	queued := k.awaitView(ctx, func(v *gossip.View) bool { return v.At.After(stopped) })
	if queued == nil {
		return
	}
	var asking sync.WaitGroup
	for _, voter := range queued.Members {
		if voter.NonVoter || !k.n.refill.State.Load().Reaches(voter.Node) {
			continue
		}
		asking.Go(func() {
			if k.willSave(ctx, voter, queued.At) {
				k.successor.Store(voter.Writer)
				cancel()
			}
		})
	}
	asking.Wait()
}

// willSave waits until a voter has acknowledged the changes that were queued up to the given time, and reports whether the voter promises to save them.
// Older releases reject the call.
func (k *keeper) willSave(ctx context.Context, voter gossip.Member, queued time.Time) bool {
	member := true
	v := k.awaitView(ctx, func(v *gossip.View) bool {
		voter, member = memberByWriter(v, voter.Writer)
		return !member || voter.Lag == 0 || v.At.Add(-voter.Lag).After(queued)
	})
	if v == nil || !member {
		return false
	}
	_, err := k.n.gossip.Call(ctx, voter, peerapi.MethodWillSave, nil)
	return err == nil
}

// awaitView polls the gossip view until ok accepts it, and returns that view. It returns nil if ctx ends first.
func (k *keeper) awaitView(ctx context.Context, ok func(*gossip.View) bool) *gossip.View {
	for {
		if v := k.n.gossip.View(); ok(v) {
			return v
		}
		select {
		case <-time.After(handoverPoll):
		case <-ctx.Done():
			return nil
		}
	}
}

// answerWillSave handles peerapi.MethodWillSave. It returns an error unless the data that this node now holds will be saved to the shared stores.
func (n *Node) answerWillSave([]byte) ([]byte, error) {
	k := n.keeper.Load()
	isSaving := k != nil && k.stores.Shared && k.rounds.Load() && !k.primaryFails.Load()
	if !isSaving || n.refill.Stopping() {
		return nil, errors.New("this node is stopping, or is not saving to a shared store")
	}
	return nil, nil
}

// observe records the metrics of a store operation, and tracks whether writes to the primary store are failing.
func (k *keeper) observe(store, op, result string, took time.Duration) {
	k.n.stores.observe(store, op, result, took)
	if op == "put" && store == k.stores.Primary.Name() {
		k.primaryFails.Store(result != "ok")
	}
}
