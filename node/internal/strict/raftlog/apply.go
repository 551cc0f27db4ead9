package raftlog

import (
	"context"
	"fmt"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/openclaw/edge/node/internal/support/delay"
)

// applyCommitted applies entries up to the store's commit index, as it advances, until ctx ends. It
// does not depend on Raft, so a node without a leader or a writable disk still replays its log.
func (r *Replica) applyCommitted(ctx context.Context) (err error) {
	defer recoverAsLost(&err)
	for ctx.Err() == nil {
		c, applied := r.store.view()
		switch {
		case applied.index < c.base.index:
			if r.cfg.Skipped != nil {
				r.cfg.Skipped(c.base.index, c.base.term)
			}
			r.applyErr.Store(nil)
			r.store.setApplied(c.base)
			notify(r.wake)
		case applied.index < c.commit:
			r.applyEntries(ctx, applied, c.between(applied.index, c.commit))
		default:
			select {
			case <-r.store.committed:
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// applyEntries applies entries in order. If one fails, it records the error and sleeps for a tick,
// after which the caller retries.
func (r *Replica) applyEntries(ctx context.Context, applied position, entries []*pb.Entry) {
	for _, e := range entries {
		if err := r.apply(ctx, e); err != nil {
			r.applyErr.CompareAndSwap(nil, new(fmt.Errorf("cannot apply entry %d of the log: %w", e.GetIndex(), err)))
			notify(r.wake)
			delay.Sleep(ctx, tickEvery)
			return
		}
		applied = applied.after(e)
		r.applyErr.Store(nil)
		r.store.setApplied(applied)
	}
	notify(r.wake)
}

func (r *Replica) apply(ctx context.Context, e *pb.Entry) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	// Sync the commit index before applying a membership change, so that a restart cannot revert to
	// the earlier members. Entries up to replayTo need no sync here, because the replica syncs them
	// at startup, before it runs Raft.
	if isChange(e) && e.GetIndex() > r.replayTo {
		if err := r.store.sync(ctx); err != nil {
			return err
		}
	}
	return r.cfg.Apply(exported(e))
}
