package storage

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// Snapshots are divided into segments, which the members share out among themselves to save. A node
// that has left the cluster is responsible for every segment, so its final snapshot is a complete
// copy of the data. Non-voters stop too often to afford that. They hand their changes over to a
// voter, their successor, which saves the changes together with its own.

const (
	handoverTimeout = 2 * time.Second // after this time, the node gives up and writes its own final snapshot
	handoverPoll    = 10 * time.Millisecond
)

// HandOver looks for the successor of a non-voter that has stopped serving. The successor is a
// voter that has acknowledged the non-voter's changes, and then confirms that it will save them.
// Gossip must still be running.
func (s *Service) HandOver(ctx context.Context) {
	if !s.Enabled() || !s.cfg.Settings.NoVote || !s.stores.Shared || !s.cfg.Limiter.CaughtUp() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
	defer cancel()
	stopped := time.Now()
	// Wait for a gossip round that began after the node stopped serving, because that round has
	// queued the last changes for the peers.
	queued := s.awaitView(ctx, func(v *gossip.View) bool { return v.At.After(stopped) })
	if queued == nil {
		return
	}
	var asking sync.WaitGroup
	for _, voter := range queued.Members {
		if voter.NonVoter || !s.cfg.Refill.State.Load().Reaches(voter.Node) {
			continue
		}
		asking.Go(func() {
			if s.willSave(ctx, voter, queued.At) {
				s.successor.Store(voter.Writer)
				cancel()
			}
		})
	}
	asking.Wait()
}

// willSave waits until a voter has acknowledged the changes that were queued up to the given time,
// and reports whether the voter promises to save them.
func (s *Service) willSave(ctx context.Context, voter gossip.Member, queued time.Time) bool {
	member := true
	v := s.awaitView(ctx, func(v *gossip.View) bool {
		voter, member = peerapi.MemberByWriter(v, voter.Writer)
		return !member || voter.Lag == 0 || v.At.Add(-voter.Lag).After(queued)
	})
	if v == nil || !member {
		return false
	}
	_, err := s.cfg.Gossip.Call(ctx, voter, peerapi.MethodWillSave, nil)
	return err == nil
}

// awaitView polls the gossip view until ok accepts it, and returns that view. It returns nil if ctx
// ends first.
func (s *Service) awaitView(ctx context.Context, ok func(*gossip.View) bool) *gossip.View {
	for {
		if v := s.cfg.Gossip.View(); ok(v) {
			return v
		}
		select {
		case <-time.After(handoverPoll):
		case <-ctx.Done():
			return nil
		}
	}
}

// AnswerWillSave handles peerapi.MethodWillSave. It returns an error unless the data that this node
// now holds will be saved to the shared stores.
func (s *Service) AnswerWillSave([]byte) ([]byte, error) {
	isSaving := s.Enabled() && s.stores.Shared && s.cfg.Limiter.CaughtUp() && !s.primaryFails.Load()
	if !isSaving || s.cfg.Refill.Stopping() {
		return nil, errors.New("this node is stopping, or is not saving to a shared store")
	}
	return nil, nil
}
