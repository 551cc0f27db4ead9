package plan

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// LoadLegacy merges a stored batch of plans and blocks in the legacy format (see crdt.Customer), and
// marks the changed accounts to be sent to peers.
func (c *Customers) LoadLegacy(batch []byte) error {
	return crdt.EachCustomer(batch, func(in crdt.Customer) {
		a := ledger.FromLegacy(in)
		c.merge(&a, c.touch)
	})
}
