package core

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// A request of peerapi.MethodRefill has the key's name and the value of each customer. Each of
// these texts follows its length (2 bytes, big-endian). The response is empty.

var errRefillCall = errors.New("the request for a refill is malformed, or this node is still starting")

// refillPeers implements account.Service.RefillPeers. A failure does not hold up the write: it can
// only cost the customer some refill, and one peer that has the bucket sends it to the others.
func (n *Node) refillPeers(ctx context.Context, customers []limiter.Customer) {
	requests := encodeRefill(customers)
	n.committer.Ask(func(m gossip.Member) bool {
		if !peerapi.Supports(m, peerapi.RefillSince) {
			return true
		}
		for _, request := range requests {
			ctx, cancel := context.WithTimeout(ctx, accountsTimeout)
			_, err := n.gossip.Call(ctx, m, peerapi.MethodRefill, request)
			cancel()
			if err != nil {
				return false
			}
		}
		return true
	})
}

func (n *Node) answerRefill(request []byte) ([]byte, error) {
	customers, ok := decodeRefill(request)
	if !ok || !n.life.caughtUp() { // a starting node may not know the present rates
		return nil, errRefillCall
	}
	limiter.RecordRefill(n.Limiter, customers)
	return nil, nil
}

// encodeRefill returns requests of at most gossip.MaxCall bytes.
func encodeRefill(customers []limiter.Customer) (requests [][]byte) {
	var request []byte
	for _, c := range customers {
		if len(request) > gossip.MaxCall/2 {
			requests = append(requests, request)
			request = nil
		}
		for _, text := range []string{c.Key, c.Value} {
			request = append(binary.BigEndian.AppendUint16(request, uint16(len(text))), text...)
		}
	}
	return append(requests, request)
}

func decodeRefill(request []byte) (customers []limiter.Customer, ok bool) {
	for len(request) > 0 {
		var texts [2]string
		for i := range texts {
			if len(request) < 2 {
				return nil, false
			}
			end := 2 + int(binary.BigEndian.Uint16(request))
			if end > len(request) {
				return nil, false
			}
			texts[i], request = string(request[2:end]), request[end:]
		}
		customers = append(customers, limiter.Customer{Key: texts[0], Value: texts[1]})
	}
	return customers, true
}
