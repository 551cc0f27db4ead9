package accountlog

import (
	"context"
	"slices"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
)

// Confirm implements account.Log.
func (l *Log) Confirm(ctx context.Context, batches []durable.Batch) bool {
	if !l.Accounts.Limiter.HasStrict() {
		return l.reachesMajority(ctx, batches)
	}
	for _, b := range batches {
		if b.Kind != account.RecordsKind || len(b.Data) == 0 {
			continue
		}
		if ctx.Err() != nil || !l.Strict.Commit([]durable.Batch{b}) {
			return false
		}
	}
	return true
}

// reachesMajority sends a write to the voters and reports whether a majority of them has it. The
// write's original receipt cannot show this, because it also counts members without a vote.
func (l *Log) reachesMajority(ctx context.Context, batches []durable.Batch) bool {
	votes := l.Strict.Refill.State.Load()
	have := l.sendTo(ctx, batches, func(m gossip.Member) bool { return votes.HasVote(m.Node) })
	if votes.HasVote(l.Strict.Node) {
		have++
	}
	all, _ := votes.Votes()
	return have > all/2
}

// sendTo sends a write to the selected peers and returns how many of them confirmed it.
func (l *Log) sendTo(ctx context.Context, batches []durable.Batch, selected func(gossip.Member) bool) int {
	view := *l.Strict.Peers.View()
	view.Members = slices.DeleteFunc(slices.Clone(view.Members), func(m gossip.Member) bool { return !selected(m) })
	sender := durable.New(durable.Config{
		Refill: l.Strict.Refill, Wall: l.Accounts.Limiter.Now, Logger: l.Strict.Config.Log, Send: l.Send,
		View: func() *gossip.View { return &view },
	})
	receipt, err := sender.Commit(ctx, batches)
	if err != nil {
		return 0
	}
	return receipt.Nodes - 1
}
