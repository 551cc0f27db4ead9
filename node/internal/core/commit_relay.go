package core

import (
	"context"
	"encoding/binary"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// If the link to a member is broken, a write is relayed through other members before it is
// acknowledged. Otherwise the coordinator of strict limits could deny a customer who has just paid.
// A relay request consists of the writer ID of the final receiver (8 bytes, big-endian), followed
// by the journal entry.

const (
	maxRelays    = 3 // the maximum number of peers that are asked to relay one entry
	relayTimeout = time.Second
)

var errNoRelay = errors.New("no peer has passed the write on")

// sendEntry asks a member to write an entry to its journal. If the member has been silent for a
// lease, the entry is relayed through other members.
func (n *Node) sendEntry(ctx context.Context, to gossip.Member, entry []byte) error {
	v, a := n.gossip.View(), n.refill.State.Load()
	if v.At.Sub(to.HeardAt) < n.cfg.Lease {
		_, err := n.gossip.Call(ctx, to, peerapi.MethodCommit, entry)
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	request, asked := append(binary.BigEndian.AppendUint64(nil, to.Writer), entry...), 0
	var confirmed atomic.Bool
	var relays sync.WaitGroup
	for _, via := range v.Members {
		isEndpoint := via.Node == v.Self || via.Node == to.Node
		if asked == maxRelays || isEndpoint || !a.Reaches(via.Node) {
			continue
		}
		asked++
		relays.Go(func() {
			if _, err := n.gossip.Call(ctx, via, peerapi.MethodRelayCommit, request); err == nil {
				confirmed.Store(true)
				cancel()
			}
		})
	}
	relays.Wait()
	if !confirmed.Load() {
		return errNoRelay
	}
	return nil
}

func (n *Node) answerRelayCommit(request []byte) ([]byte, error) {
	if len(request) < 8 {
		return nil, errNoRelay
	}
	to, listed := peerapi.MemberByWriter(n.gossip.View(), binary.BigEndian.Uint64(request))
	if !listed || !n.refill.State.Load().Reaches(to.Node) {
		return nil, errNoRelay
	}
	ctx, cancel := context.WithTimeout(context.Background(), relayTimeout)
	defer cancel()
	return n.gossip.Call(ctx, to, peerapi.MethodCommit, request[8:])
}
