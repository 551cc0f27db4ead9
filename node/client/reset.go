package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/openclaw/edge/node/api"
)

// Reset clears a key's usage of a limit or group, and ends its lockout. It keeps top-ups, and the
// usage of a group's limits that have a global key. It needs the API token, and returns the same
// errors as Charge.
func (c *Client) Reset(ctx context.Context, limit, key string) error {
	return c.reset(ctx, "/v1/reset/"+url.PathEscape(limit)+"/"+url.PathEscape(key))
}

// ResetNamed is Reset with named keys.
func (c *Client) ResetNamed(ctx context.Context, limit string, keys map[string]string) error {
	return c.reset(ctx, withKeys("reset", limit, keys, url.Values{}))
}

// ResetRequest is Reset for a Request, whose Cost and Amounts it ignores. With an IdempotencyKey,
// it can be repeated after any error, and a quota keeps its open reservations.
func (c *Client) ResetRequest(ctx context.Context, r Request) (*api.Buckets, error) {
	r.Cost, r.Amounts = 0, nil
	call, err := r.call("reset")
	if err != nil {
		return nil, err
	}
	call.once = true
	return ask(ctx, c, call, wasReset)
}

func (c *Client) reset(ctx context.Context, path string) error {
	_, err := ask(ctx, c, call{path: path, once: true}, wasReset)
	return err
}

func wasReset(_ *http.Response, got *api.Buckets) bool { return got.Limits != nil }
