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

	// keyHeader is in lower case to hide it from net/http. With the canonical spelling, net/http
	// would retry a charge by itself, even if the nodes ignore its key for lack of room.
	keyHeader = "idempotency-key"
)

// Values of Client.keys, which records whether the cluster honored the latest idempotency key. Zero
// means that no call with a key has had a response yet.
const (
	keysHonored = iota + 1
	keysIgnored
)

// errUnconfirmed marks a response that is worth retrying: an undecided request, or a settlement or
// charge of a strict limit that has not been applied yet.
var errUnconfirmed = errors.New("client: the leader of strict limits has not confirmed the call")

// progress is the state that the attempts of one call share.
type progress struct {
	key     string // the idempotency key, if any
	strict  bool   // a node has said that the limit is strict
	inDoubt bool   // an attempt may have had an effect that no response has confirmed
	unsent  bool   // the latest attempt made no connection
	honored bool   // the latest response shows that the node honored the idempotency key

	usableTime int64 // api.HeaderVoteTime of the latest response, or 0

	requireReady bool  // the current attempt has api.HeaderRequireReady
	granter      *node // the node that has applied the call

	silent []*node // nodes that may have applied the call, but have not confirmed it
	only   []*node // if not empty, the call is sent only to these nodes
}

func generateKey() string { return generatedPrefix + rand.Text() }

func (p *progress) hasGeneratedKey() bool { return strings.HasPrefix(p.key, generatedPrefix) }

// validKey reports whether an idempotency key has at most 255 bytes, and arrives unchanged both in
// a header and in a query parameter.
func validKey(key string) bool {
	return len(key) <= 255 && key == strings.TrimSpace(key) && !strings.ContainsFunc(key, func(r rune) bool { return r < ' ' || r > '~' })
}

func invalidKey() error {
	return &CallError{Status: http.StatusBadRequest, Detail: "an IdempotencyKey has up to 255 printable ASCII characters, and no space at either end"}
}

// newRequest builds the HTTP request for a call. The idempotency key of a take or a reservation
// goes in the body, and that of a charge in a header, which keeps it out of access logs. A refund,
// a reset or a replay (a request for only the result of an earlier call) would have a different
// effect without its key, so their key goes in the query, which no proxy drops.
func (c call) newRequest(ctx context.Context, method, base string) (*http.Request, error) {
	if c.key == "" && c.body == "" {
		return http.NewRequestWithContext(ctx, method, base+c.route(), nil)
	}
	target, param := base+c.route(), keyParam+"="+url.QueryEscape(c.key)
	header, body := http.Header{}, ""
	switch {
	case c.body != "":
		header, body = c.header.Clone(), c.body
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

// review records whether a valid response shows that the cluster honors idempotency keys. It
// returns errUnconfirmed if the call should be retried, and otherwise nil.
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
	_ = json.Unmarshal(body, &got) // the caller has validated the body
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

// needsRepeat reports whether a response says that usage is not applied yet, and that its key makes
// a repeat safe.
func needsRepeat(applied, again *bool) bool { return applied != nil && !*applied && again != nil }

// mayRetry reports whether the call's idempotency key makes another attempt safe. Calls that must
// be applied only once require evidence that the cluster honors keys. A take needs a decision, so
// it is retried unless keys are known to be ignored.
func (c *Client) mayRetry(call call) bool {
	if call.idempotent {
		return true
	}
	keys := c.keys.Load()
	return call.key != "" && (keys == keysHonored || keys != keysIgnored && !call.once)
}

// decide makes a take. If the take fails or is denied although an attempt may have consumed tokens,
// decide refunds it in the background. It does so only for a generated idempotency key: the caller
// may have used its own key before, or may retry with it.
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

// refund undoes a take. Without an idempotency key, it may be called only for a take that was allowed.
func (c *Client) refund(ctx context.Context, take call, key string) error {
	take.first = take.granter
	take.path, take.progress = "/v1/refund/"+strings.TrimPrefix(take.path, "/v1/take/"), &progress{key: key}
	take.once, take.failover = key == "", take.failover || key != ""
	_, err := ask(ctx, c, take, func(resp *http.Response, got *struct{ Again *bool }) bool {
		return resp.StatusCode == http.StatusNoContent || resp.StatusCode == http.StatusAccepted || got.Again != nil
	})
	return err
}

// Refund undoes a [Client.Decide] that was made with the same Request. Call it if you give up on a
// take that may have counted. It needs the API token, and can be repeated if r has an
// IdempotencyKey. Omit the key only if the take was allowed and the decision's Again is nil.
func (c *Client) Refund(ctx context.Context, r Request) error {
	take, err := r.call("take")
	if err != nil {
		return err
	}
	return c.refund(ctx, take, take.key)
}
