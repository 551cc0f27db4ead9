package node

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/waiting"
)

// Wait is Decide for a take or a reservation that waits for its turn in the cluster's queue. It
// waits until the deadline of ctx, or for ten minutes at most. A request that gets no turn is a
// denial in the Result. If ctx is canceled, Wait returns its error and consumes nothing.
func (n *Node) Wait(ctx context.Context, r Request, queue api.Queue) (Result, error) {
	if r.Op != OpTake && r.Op != OpReserve || r.HTTP != nil {
		return Result{}, api.Refuse("only a take or a reservation can wait, and it needs Key or Keys instead of HTTP")
	}
	req, err := n.requestOf(&r)
	if err = cmp.Or(err, ctx.Err()); err != nil {
		return Result{}, err
	}
	o := waiting.Options{Queue: queue, Wait: waiting.MaxWait, Bytes: len(r.Key)}
	for name, value := range r.Keys {
		o.Bytes += len(name) + len(value)
	}
	if deadline, ok := ctx.Deadline(); ok {
		o.Wait = min(max(time.Millisecond, time.Until(deadline)), o.Wait)
	}
	// Ignore the deadline of ctx: the node that owns the queue decides when the wait is over.
	canceled, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel()
		}
	})()
	var res decision.Result
	state, err := n.core().Waits().Wait(canceled, &req, o, &res)
	if err != nil {
		return Result{}, err
	}
	out := resultOf(r.Op, &res)
	out.Queue = state
	return out, nil
}

// Pause suspends the queue for the limit and key of a request, on every node, for up to ten
// minutes. It does not shorten an existing pause. It returns the time until the pause ends.
func (n *Node) Pause(r Request, length time.Duration) (time.Duration, error) {
	req, err := n.requestOf(&r)
	if err != nil {
		return 0, err
	}
	return n.core().Waits().Pause(req, waiting.Options{Wait: min(max(time.Millisecond, length), waiting.MaxWait)})
}

// ReportRemaining lowers the bucket of a request to the number of tokens that the upstream provider
// has left, and returns the number of tokens that it removed. It never raises the bucket, so it is
// safe to repeat. A negative number puts the bucket in debt.
func (n *Node) ReportRemaining(r Request, remaining int64) (int64, error) {
	req, err := n.requestOf(&r)
	if err != nil {
		return 0, err
	}
	return n.core().Waits().Report(req, "", remaining)
}
