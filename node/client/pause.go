package client

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/openclaw/edge/node/api"
)

// Pause holds all queued requests for the bucket of r, on every node, as after a provider's 429.
// For a group, set r.Queue.Limit. The length is clamped to the range from 1 ms to ten minutes.
// Requests without a Queue are not held.
//
// It returns the time left, which is longer if an earlier pause ends later. It can be repeated
// after any error. In an outage, the error matches [ErrUnavailable].
func (c *Client) Pause(ctx context.Context, r Request, length time.Duration) (time.Duration, error) {
	pause, err := r.controlCall("pause")
	if err != nil {
		return 0, err
	}
	pause.wait = clampWait(length)
	var got api.Paused
	err = c.control(ctx, pause, &got, func() bool { return got.PausedForMS > 0 })
	return time.Duration(got.PausedForMS) * time.Millisecond, err
}

// ReportRemaining lowers the bucket of r to the tokens that a provider says are left. It never
// raises the bucket. A negative figure, such as the provider's minus some headroom, puts it into
// debt. For a group, set r.Queue.Limit.
//
// It returns by how many tokens the bucket was lowered. It can be repeated after any error. In an
// outage, the error matches [ErrUnavailable].
func (c *Client) ReportRemaining(ctx context.Context, r Request, remaining int64) (int64, error) {
	report, err := r.controlCall("report")
	if err != nil {
		return 0, err
	}
	report.remaining = remaining
	got := api.Reported{LoweredBy: -1} // -1 remains if the response did not come from a node
	err = c.control(ctx, report, &got, func() bool { return got.LoweredBy >= 0 })
	return max(0, got.LoweredBy), err
}

// controlCall builds a pause or report call. These apply to a whole queue, so the request's cost,
// amounts, tenant and priority are left out.
func (r Request) controlCall(endpoint string) (call, error) {
	r.Cost, r.Amounts = 0, nil
	path, err := r.path(endpoint)
	queue := api.Queue{}
	if r.Queue != nil {
		queue.Limit = r.Queue.Limit
	}
	return call{path: path, queue: &queue, progress: new(progress)}, cmp.Or(err, checkQueue(queue))
}

// control sends a pause or report call, and decodes the response into out.
func (c *Client) control(ctx context.Context, call call, out any, valid func() bool) error {
	attempt := func(n *node, requireReady bool) error {
		call.requireReady = requireReady
		resp, err := c.sendQueued(ctx, n, call, out)
		if resp == nil && ctx.Err() == nil {
			c.avoid(n) // Try this node last from now on. Otherwise every report to a frozen node would occupy a part of the window for its whole timeout.
		}
		if err == nil && (resp.StatusCode != http.StatusOK || !valid()) {
			return unexpected(n.base, resp)
		}
		return err
	}
	return c.window.pass(ctx, "", true, func() error { return c.tryQueues(ctx, c.nodes, attempt) })
}
