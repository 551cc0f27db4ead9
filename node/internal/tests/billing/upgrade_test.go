package billing

import (
	"context"
	"testing"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// olderCoordinator is the account.Log of a node during an upgrade.
type olderCoordinator struct{ account.Log }

func (olderCoordinator) WriteGrant(context.Context, account.GrantWrite) (account.Committed, error) {
	return account.Committed{}, account.ErrNoLog
}

func TestATopUpIsWrittenLocallyWhileAnOlderReleaseCoordinates(t *testing.T) {
	harness.Story(t, 1, quotas, func(_ *memnet.Network, nodes []*harness.Operator) {
		n := nodes[0]
		s := &account.Service{Limiter: n.Limiter, Customers: harness.PartsOf(n.Node).Customers(), Members: func() []gossip.Member { return nil }}
		account.UseLog(s, olderCoordinator{})
		for _, again := range []bool{false, true} {
			got, err := s.TopUp(n.T.Context(), account.TopUp{Limit: "credits", Key: "ann", ID: "pay", Tokens: 10})
			if err != nil || got.Again != again {
				n.T.Errorf("got %+v, %v; want Again %v", got, err, again)
			}
		}
		n.Want("GET /v1/buckets/credits/ann", `"tokens":10,`)
	})
}
