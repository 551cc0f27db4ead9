package client

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/openclaw/edge/node/api"
)

const (
	keyParam        = "idempotency_key"
	generatedPrefix = "openclaw-generated-"

	// keyHeader is in lower case, or net/http would repeat a charge by itself, even on nodes that ignore its key.
	keyHeader = "idempotency-key"
)

// What the cluster did with the latest idempotency key. Zero means that it has not responded to any.
const (
	keysHonored = iota + 1
	keysIgnored
)

// errUnconfirmed marks a response that a further attempt may improve: undecided, or a strict settlement or charge that is not applied yet.
var errUnconfirmed = errors.New("client: the leader of strict limits has not confirmed the call")

// progress is what the attempts of one call share.
type progress struct {
	key     string // the idempotency key, if any
	strict  bool   // a node has said that the limit is strict
	inDoubt bool   // an attempt may have had an effect that no response has confirmed
	unsent  bool   // the latest attempt made no connection
	honored bool   // the latest response shows that the key was used

	silent []*node // may have applied the call, and have not confirmed it
	only   []*node // if there are any, the call goes to no others
}

func generateKey() string { return generatedPrefix + rand.Text() }

func (p *progress) hasGeneratedKey() bool { return strings.HasPrefix(p.key, generatedPrefix) }

// validKey reports whether a key is the same in a header as in a parameter.
func validKey(key string) bool {
	return len(key) <= 255 && key == strings.TrimSpace(key) && !strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' })
}

// newRequest puts the key where older nodes ignore it. A refund, a reset or a replay does something else without its key, so that goes where
// they reject it.
func (c call) newRequest(ctx context.Context, method, base string) (*http.Request, error) {
	if c.key == "" {
		return http.NewRequestWithContext(ctx, method, base+c.route(), nil)
	}
	target, param := base+c.route(), keyParam+"="+url.QueryEscape(c.key)
	header, body := http.Header{}, ""
	switch {
	case c.replayOnly:
		header.Set(api.HeaderReplay, "only")
		target += "&" + param
	case c.operation() == "charge":
		header[keyHeader] = []string{c.key} //nolint:staticcheck // see keyHeader
	case c.takes():
		header.Set("Content-Type", "application/x-www-form-urlencoded")
		body = param
	default:
		target += "&" + param
	}
	req, err := http.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
	if err == nil {
		req.Header = header
	}
	return req, err
}

// review notes what a valid response says about keys. It returns errUnconfirmed or nil.
func (c *Client) review(call call, resp *http.Response, body []byte) error {
	settles := call.strict && call.operation() == "settle"
	if call.key == "" && !settles {
		return nil
	}
	var got struct {
		Again   *bool
		Applied *bool
		Reason  api.Reason
	}
	_ = json.Unmarshal(body, &got) // it has been validated
	call.honored = got.Again != nil
	switch {
	case settles && (got.Applied == nil || !*got.Applied):
		return errUnconfirmed
	case settles:
	case call.honored:
		c.keys.Store(keysHonored)
	case resp.StatusCode == http.StatusOK, resp.Header.Get(api.HeaderIgnored) != "":
		c.keys.Store(keysIgnored)
	}
	if got.Reason == api.ReasonUndecided && call.honored {
		return errUnconfirmed
	}
	if call.operation() == "charge" && needsRepeat(got.Applied, got.Again) {
		return errUnconfirmed
	}
	return nil
}

// needsRepeat reports whether a response says that usage is not applied yet, and that its key makes a repeat safe.
func needsRepeat(applied, again *bool) bool { return applied != nil && !*applied && again != nil }

// mayRetry reports whether a call's key makes a further attempt safe. A take needs a decision, so it does not wait for proof.
func (c *Client) mayRetry(call call) bool {
	keys := c.keys.Load()
	return call.key != "" && (keys == keysHonored || keys != keysIgnored && !call.once)
}

// decide makes a take. If it is not allowed although an attempt may have counted, it is refunded. A caller's own key is left to the caller, who
// may have used it before, or may retry it.
func (c *Client) decide(ctx context.Context, take call) (*Result, error) {
	res, err := ask(ctx, c, take, decided)
	if take.inDoubt && take.hasGeneratedKey() && (err != nil || !res.Allowed) {
		c.refundLater(context.WithoutCancel(ctx), take)
	}
	return res, err
}

func (c *Client) refundLater(ctx context.Context, take call) {
	c.backlog.add(func() error { return c.refund(ctx, take, take.key) })
}

// refund undoes a take. Without a key, the take must have been allowed.
func (c *Client) refund(ctx context.Context, take call, key string) error {
	take.path, take.progress = "/v1/refund/"+strings.TrimPrefix(take.path, "/v1/take/"), &progress{key: key}
	take.once, take.failover = key == "", take.failover || key != ""
	_, err := ask(ctx, c, take, func(resp *http.Response, got *struct{ Again *bool }) bool {
		return resp.StatusCode == http.StatusNoContent || resp.StatusCode == http.StatusAccepted || got.Again != nil
	})
	return err
}

// Refund undoes the [Client.Decide] with the same Request. Call it if you give up on a take that may have counted. It needs the API token, and
// can be repeated if it has an IdempotencyKey. Leave that out only if the take was allowed and its Again is nil.
func (c *Client) Refund(ctx context.Context, r Request) error {
	take, err := r.call("take")
	if err != nil {
		return err
	}
	return c.refund(ctx, take, take.key)
}
