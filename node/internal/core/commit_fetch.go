package core

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// A request of peerapi.MethodAccounts is a list of ledger.Who. The response is the number of those
// that it covers (2 bytes, big-endian), followed by a batch of their records unless there are none.

const (
	accountsPerCall = 4096
	accountsTimeout = 2 * time.Second // for each call
	whoSize         = len(ledger.Who{})
)

var errAccountsCall = errors.New("the request for accounts is malformed, or this node is still starting")

// fetchAccounts implements account.Service.Fetch.
func (n *Node) fetchAccounts(ctx context.Context, whos []ledger.Who) bool {
	v := n.gossip.View()
	return n.committer.Ask(func(m gossip.Member) bool {
		// An older release lacks the call, and no member relays it. Requiring it of such a peer
		// would fail writes during an upgrade, or while a link is broken.
		if !peerapi.Supports(m, peerapi.AccountsSince) || v.At.Sub(m.HeardAt) >= n.cfg.Lease {
			return n.committer.Ping(ctx, m)
		}
		return n.fetchAccountsFrom(ctx, m, whos) == nil
	})
}

func (n *Node) fetchAccountsFrom(ctx context.Context, from gossip.Member, whos []ledger.Who) error {
	for len(whos) > 0 {
		var request []byte
		for _, who := range whos[:min(len(whos), accountsPerCall)] {
			request = append(request, who[:]...)
		}
		ctx, cancel := context.WithTimeout(ctx, accountsTimeout)
		response, err := n.gossip.Call(ctx, from, peerapi.MethodAccounts, request)
		cancel()
		if err != nil {
			return err
		}
		if len(response) < 2 {
			return errAccountsCall
		}
		covered := int(binary.BigEndian.Uint16(response))
		if covered == 0 || covered > len(whos) {
			return errAccountsCall
		}
		whos = whos[covered:]
		if len(response) == 2 {
			continue
		}
		if err := n.accounts.Merge(response[2:]); err != nil {
			return err
		}
	}
	return nil
}

func (n *Node) answerAccounts(request []byte) ([]byte, error) {
	if len(request)%whoSize != 0 || len(request) > accountsPerCall*whoSize || !n.life.caughtUp() {
		return nil, errAccountsCall
	}
	whos := make([]ledger.Who, len(request)/whoSize)
	for i := range whos {
		whos[i] = ledger.Who(request[i*whoSize:])
	}
	batch, covered := n.customers.AccountBatch(whos, durable.MaxBatch)
	return append(binary.BigEndian.AppendUint16(nil, uint16(covered)), batch...), nil
}
