package accountlog

import (
	"context"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/strict"
)

// CommitGrants commits this node's top-ups of strict quotas to the log. It is called after a
// restore, because the leader would otherwise decide requests without those top-ups until gossip
// delivers them.
func CommitGrants(ctx context.Context, s *strict.Service, customers *plan.Customers) {
	var pages [][]byte
	var packer ledger.Packer
	add := func(record ledger.Record) {
		g, isGrant := record.(*ledger.Grant)
		if !isGrant {
			return
		}
		if l := s.Limiter.Find(g.Limit); l != nil && l.Strict && !packer.Add(g, durable.MaxBatch) {
			pages = append(pages, packer.Take(nil))
			packer.Add(g, durable.MaxBatch)
		}
	}
	segments := make([]int, plan.Segments)
	for i := range segments {
		segments[i] = i
	}
	err := customers.Records().Save(ctx, segments, durable.MaxBatch, func(_ int, batch []byte) error { return ledger.Each(batch, add) })
	ok := err == nil
	for _, page := range append(pages, packer.Take(nil)) {
		if ok && len(page) > 0 {
			ok = s.Commit([]durable.Batch{{Kind: account.RecordsKind, Data: page}})
		}
	}
	if !ok {
		s.Config.Log.Warn("the restored top-ups of strict quotas are not in the log; gossip delivers them")
	}
}
