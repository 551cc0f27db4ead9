package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
)

// Request identifies the buckets that a call applies to, and the amounts that it consumes.
type Request struct {
	Limit   string            // a limit or group
	Key     string            // identifies the bucket, such as a user ID
	Keys    map[string]string // named keys, such as org and user; an alternative to Key
	Cost    int64             // tokens to take; 0 means 1
	Amounts map[string]int64  // for limits with counts, such as tokens

	// Capacity and RefillRate size the bucket of a limit with sized_by: caller. If neither is set,
	// the configured maximum applies.
	Capacity   int64
	RefillRate string // such as "10" or "600/m"

	// IdempotencyKey makes your own retries of a request count once. It has up to 255 printable
	// ASCII characters. Without it, the client generates a key for its retries of charges and of
	// strict limits.
	IdempotencyKey string

	// Queue makes Wait and WithReservation wait for their turn in the cluster's queue. Decide
	// ignores it, and bypasses the queue.
	Queue *api.Queue

	// MaxWait bounds how long Wait and WithReservation wait, in addition to the deadline of their
	// context. 0 sets no bound, but WithReservation then waits only if Queue is set.
	MaxWait time.Duration
}

// call builds the API call that sends r to an endpoint, such as "take".
func (r Request) call(endpoint string) (call, error) {
	path, err := r.path(endpoint)
	if !validKey(r.IdempotencyKey) {
		err = invalidKey()
	}
	return call{path: path, failover: true, progress: &progress{key: r.IdempotencyKey}}, err
}

// path returns the URL path of an endpoint, with a query that can be extended with "&".
func (r Request) path(endpoint string) (string, error) {
	if r.Limit == "" || (r.Key == "") == (len(r.Keys) == 0) {
		return "", &CallError{Status: http.StatusBadRequest, Detail: "a Request needs a Limit, and either Key or Keys"}
	}
	params := url.Values{}
	if r.Cost != 0 {
		params.Set("cost", strconv.FormatInt(r.Cost, 10))
	}
	for name, n := range r.Amounts {
		params.Set(name, strconv.FormatInt(n, 10))
	}
	if r.Capacity != 0 || r.RefillRate != "" {
		params.Set("capacity", strconv.FormatInt(r.Capacity, 10))
		params.Set("refill_rate", r.RefillRate)
	}
	if r.Key == "" {
		return withKeys(endpoint, r.Limit, r.Keys, params), nil
	}
	return "/v1/" + endpoint + "/" + url.PathEscape(r.Limit) + "/" + url.PathEscape(string(api.AppendKey(nil, r.Key))) + "?" + params.Encode(), nil
}

// Decision says whether a request may proceed. For a denial, Reason gives the cause, unless the
// decision is Degraded.
type Decision struct {
	Result

	Degraded bool  // no node decided, so Allowed follows Config.OnFailure
	Outage   error `json:"-"` // the error that made the decision Degraded
}

// Decide takes tokens for a request. Denials, including a block and a cost above the capacity, are
// returned as a Decision and not as an error. So are outages. The error is a *CallError for an
// invalid request, such as a wrong token or an unknown limit, or wraps the error of ctx. Do not
// fail open on an error.
func (c *Client) Decide(ctx context.Context, r Request) (*Decision, error) {
	take, err := r.call("take")
	if err != nil {
		return nil, err
	}
	res, err := c.decide(ctx, take)
	if err != nil {
		return c.decisionFor(r, err)
	}
	return &Decision{Result: *res}, nil
}

// decisionFor turns an outage or a denial into a Decision, and returns any other error.
func (c *Client) decisionFor(r Request, err error) (*Decision, error) {
	d := new(Decision)
	d.Limit = r.Limit
	var refused *CallError
	switch {
	case errors.Is(err, ErrUnavailable):
		if c.outages.allow() {
			c.cfg.Logger.Error("no rate limiter node has decided a request", "limit", r.Limit, "fail_open", c.cfg.OnFailure != FailClosed, "err", err)
		}
		d.Degraded = true
		d.Outage = err
		d.Allowed = c.cfg.OnFailure != FailClosed
		if !d.Allowed {
			d.RetryAfterMS = time.Second.Milliseconds()
		}
	case errors.As(err, &refused) && refused.Reason != "":
		d.Reason, d.RetryAfterMS = refused.Reason, api.NeverMS
	default:
		return nil, err
	}
	return d, nil
}

// Usage reads the bucket of a limit, or of each limit of a group, without consuming tokens. It
// ignores Cost and Amounts.
func (c *Client) Usage(ctx context.Context, r Request) ([]api.Bucket, error) {
	r.Cost, r.Amounts = 0, nil
	path, err := r.path("buckets")
	if err != nil {
		return nil, err
	}
	type oneOrMany struct {
		api.Bucket
		api.Buckets
	}
	got, err := ask(ctx, c, call{method: http.MethodGet, path: path, failover: true}, func(resp *http.Response, got *oneOrMany) bool {
		return resp.StatusCode == http.StatusOK && (got.Limit != "" || got.Limits != nil)
	})
	if err != nil {
		return nil, err
	}
	if got.Limits == nil {
		return []api.Bucket{got.Bucket}, nil
	}
	return got.Limits, nil
}
