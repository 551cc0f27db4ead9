package core

import (
	"context"
	"errors"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/durable/backup"
	"github.com/openclaw/edge/node/internal/plan"
)

// commitRestored waits until a majority has the accounts and top-ups that a restore has merged.
// The backup's own batches would not do, because a restore adapts them to this cluster's clocks.
// Usage spreads by gossip, as it always does.
func (n *Node) commitRestored(ctx context.Context, restored []backup.Batch) error {
	hasRecords := slices.ContainsFunc(restored, func(b backup.Batch) bool { return b.Kind == recordsKind })
	if !hasRecords || !durable.NeedsMajority(ctx) || len(n.gossip.View().Members) <= 1 {
		return nil
	}
	segments := make([]int, plan.Segments)
	for i := range segments {
		segments[i] = i
	}
	var batches []durable.Batch
	err := n.customers.Records().Save(ctx, segments, durable.MaxBatch, func(_ int, batch []byte) error {
		batches = append(batches, durable.Batch{Kind: recordsKind, Data: batch})
		return nil
	})
	if err == nil {
		_, err = n.committer.Commit(ctx, batches)
	}
	if refusal, ok := errors.AsType[*api.Refusal](err); ok {
		return &api.Refusal{Status: refusal.Status, Detail: refusal.Detail + ", with --merge (over HTTP, ?merge=true)"}
	}
	return err
}
