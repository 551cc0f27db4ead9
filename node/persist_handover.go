package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/replica"
)

// A node that has left owns every segment, so its final snapshot is a complete copy. Non-voters stop too often for that: they hand their
// changes to a voter, which saves them with its own.

const (
	handoverTimeout = 2 * time.Second // then the node writes its final snapshot after all
	handoverPoll    = 10 * time.Millisecond
)

// keptSegments are the segments of a node that may hand them over.
type keptSegments struct {
	*replica.Segments
	keeper *keeper
}

// Owns is false for all segments while the node's successor is a member.
func (s keptSegments) Owns(segment int) bool {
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

// handOver looks for the successor of a non-voter that has stopped serving: a voter that has acknowledged its changes, and says afterwards
// that it will save them. Gossip must still be running.
func (k *keeper) handOver(ctx context.Context) {
	if k == nil || !k.n.cfg.NoVote || !k.stores.Shared || !k.rounds.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	stopped := time.Now()
	queued := k.awaitView(ctx, func(v *gossip.View) bool { return v.At.After(stopped) }) // its round has queued the last changes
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

// willSave reports whether a voter will save the changes that were queued up to a time. Older releases reject the call.
func (k *keeper) willSave(ctx context.Context, voter gossip.Member, queued time.Time) bool {
	member := true
	v := k.awaitView(ctx, func(v *gossip.View) bool {
		voter, member = memberByWriter(v, voter.Writer)
		return !member || voter.Lag == 0 || v.At.Add(-voter.Lag).After(queued)
	})
	if v == nil || !member {
		return false
	}
	_, err := k.n.gossip.Call(ctx, voter, methodWillSave, nil)
	return err == nil
}

// awaitView returns the first view that is ok, or nil if ctx ends first.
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

// answerWillSave returns an error unless what this node has now will reach the shared stores.
func (n *Node) answerWillSave([]byte) ([]byte, error) {
	if k := n.keeper.Load(); k == nil || !k.stores.Shared || !k.rounds.Load() || k.primaryFails.Load() || n.refill.Stopping() {
		return nil, errors.New("this node is stopping, or is not saving to a shared store")
	}
	return nil, nil
}

// observe is called after each call of a store.
func (k *keeper) observe(store, op, result string, took time.Duration) {
	k.n.stores.observe(store, op, result, took)
	if op == "put" && store == k.stores.Primary.Name() {
		k.primaryFails.Store(result != "ok")
	}
}
