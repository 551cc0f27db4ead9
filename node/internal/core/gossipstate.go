package core

import (
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/store"
)

// gossipState is the node's data as a gossip.State. It adds the optional methods that only buckets
// need.
type gossipState struct {
	*replica.Replica
	buckets *store.Sender
}

var _ interface {
	gossip.UrgentState
	protocol.TimedState
} = (*gossipState)(nil)

func newGossipState(data replica.Config) gossipState {
	i := slices.IndexFunc(data.Kinds, func(k replica.Kind) bool { return k.ID == account.BucketsKind })
	return gossipState{replica.New(data), store.SenderOf(storage.BucketsOf(data.Kinds[i]))}
}

func (s *gossipState) Urgent() <-chan struct{} { return s.buckets.Urgent() }

func (s *gossipState) DrainAt(ids []uint32, now time.Time, isRound bool) []uint32 {
	s.buckets.BeginDrain(now, isRound)
	return s.Drain(ids)
}

func (s *gossipState) PackSince(dst []byte, ids []uint32, max, version int, since time.Time) (items []byte, covered int) {
	s.buckets.BeginPack(since)
	return s.Pack(dst, ids, max, version)
}
