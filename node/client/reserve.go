package client

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
)

// Reservation is an estimate taken from a bucket until it is settled. Without Result.Allowed there
// is none.
type Reservation struct {
	Result
	ID      string    `json:"id"`
	Expires time.Time `json:"expires_at"` // unless it is settled, the estimate is given back then
}

// Settlement is what the node knows of a reservation that was settled.
type Settlement = api.Settled

// Reserve takes an estimate of cost tokens from key's bucket and keeps it for ttl (0: the node's
// default, a minute): say before a call of a language model. A dry bucket is a Reservation that is
// not Allowed. Errors are as Take's; what was taken when nobody heard the answer is given back
// after ttl at the latest. [Client.WithReservation] releases it as soon as a node responds.
func (c *Client) Reserve(ctx context.Context, limit, key string, cost int64, ttl time.Duration) (*Reservation, error) {
	return c.reserve(ctx, onKey("reserve", limit, key, cost), nil, ttl)
}

// ReserveNamed is Reserve for a limit that counts by several keys.
func (c *Client) ReserveNamed(ctx context.Context, limit string, keys map[string]string, cost int64, ttl time.Duration) (*Reservation, error) {
	return c.reserve(ctx, onKeys("reserve", limit, keys, cost), nil, ttl)
}

func (c *Client) reserve(ctx context.Context, to string, amounts map[string]int64, ttl time.Duration) (*Reservation, error) {
	if ttl > 0 {
		to += "&ttl=" + ttl.String()
	}
	return c.open(ctx, call{path: to, progress: new(progress)}, amounts)
}

// open makes a reservation. If a retry finds that the first attempt's has already expired, it makes another. If the outcome stays unknown, the
// reservation is released in the background. A caller's own key is left to the caller, who may retry it.
func (c *Client) open(ctx context.Context, call call, amounts map[string]int64) (*Reservation, error) {
	res, err := ask(ctx, c, call, reserved)
	if hasStatus(err, http.StatusConflict) && call.hasGeneratedKey() {
		call.key, call.inDoubt = generateKey(), false
		res, err = ask(ctx, c, call, reserved)
	}
	if err == nil {
		c.homes.set(reservationRecord(res.ID), call.granter)
	}
	unknown := err != nil && !isRejection(err) || err == nil && !res.Allowed && (res.Reason == api.ReasonUndecided || len(call.silent) > 0)
	if unknown && call.inDoubt && call.hasGeneratedKey() {
		c.releaseLater(context.WithoutCancel(ctx), call, amounts)
	}
	return res, err
}

// releaseLater replays a reservation to learn its ID, and settles it with no usage.
func (c *Client) releaseLater(ctx context.Context, replay call, amounts map[string]int64) {
	// Gossip may still bring the record, and a silent node may still read the request. So these are asked in turn; nil is any node.
	targets := slices.Concat([][]*node{nil, nil}, slices.Collect(slices.Chunk(slices.Compact(replay.silent), 1)), [][]*node{nil})
	replay.failover, replay.replayOnly, replay.progress = true, true, &progress{key: replay.key}
	nothing := map[string]int64{}
	for name := range amounts {
		nothing[name] = 0
	}
	if len(nothing) == 0 {
		nothing[used] = 0
	}
	var id string
	c.backlog.add(func() error {
		if id == "" {
			replay.only = targets[0]
			switch res, err := ask(ctx, c, replay, reserved); {
			case hasStatus(err, http.StatusConflict), hasStatus(err, http.StatusBadRequest): // it has ended, or is invalid
				return nil
			case err != nil && !hasStatus(err, http.StatusNotFound):
				return err
			case err == nil && res.Allowed:
				id = res.ID
			case err == nil && res.Reason == api.ReasonUndecided:
				return errUnconfirmed
			case len(targets) == 1:
				return nil
			default:
				targets = targets[1:]
				return errUnconfirmed
			}
		}
		settlement := call{path: "/v1/settle/" + url.PathEscape(id) + "?" + query(nothing), failover: true, first: replay.granter, progress: &progress{strict: replay.strict}}
		got, err := ask(ctx, c, settlement, func(_ *http.Response, s *api.Settled) bool { return s.ID == id })
		if err == nil && replay.strict && !got.Applied {
			return errUnconfirmed
		}
		return err
	})
}

func hasStatus(err error, status int) bool {
	refused, ok := errors.AsType[*CallError](err)
	return ok && refused.Status == status
}

// reserved is decided for a reservation.
func reserved(resp *http.Response, r *Reservation) bool {
	return decided(resp, &r.Result) && (r.ID != "" || !r.Allowed)
}

// Settle replaces a reservation's estimate by what was used, on whatever node c asks. Sent again it
// changes nothing, so a caller that had no answer asks again. The error is a *CallError when the node says
// no: with Status 409 another figure is recorded, with 410 the reservation has ended.
func (c *Client) Settle(ctx context.Context, id string, used int64) (*Settlement, error) {
	to := "/v1/settle/" + url.PathEscape(id) + "?used=" + strconv.FormatInt(used, 10)
	return ask(ctx, c, call{path: to}, func(_ *http.Response, s *Settlement) bool { return s.ID == id && s.Used == used })
}

// ReserveAmounts is Reserve for limits that count amounts, as a group for language models does: tokens, money, calls at once. keys and amounts
// go by the names of the node's config.
func (c *Client) ReserveAmounts(ctx context.Context, limit string, keys map[string]string, amounts map[string]int64, ttl time.Duration) (*Reservation, error) {
	return c.reserve(ctx, onKeys("reserve", limit, keys, 1)+"&"+query(amounts), amounts, ttl)
}

// SettleAmounts is Settle for such a reservation. It names every amount that the group counts.
func (c *Client) SettleAmounts(ctx context.Context, id string, used map[string]int64) (*api.SettledGroup, error) {
	return ask(ctx, c, call{path: "/v1/settle/" + url.PathEscape(id) + "?" + query(used)}, func(_ *http.Response, s *api.SettledGroup) bool { return s.ID == id })
}

// Renew counts what a long call has used since the last id, and keeps the rest of its estimate for ttl, under a new id. Without an answer, it
// is to be sent again, with the same ttl and usage.
func (c *Client) Renew(ctx context.Context, id string, used map[string]int64, ttl time.Duration) (*api.Renewed, error) {
	return ask(ctx, c, call{path: renewPath(id, used, ttl)}, renewed)
}

func renewPath(id string, used map[string]int64, ttl time.Duration) string {
	return "/v1/renew/" + url.PathEscape(id) + "?ttl=" + ttl.String() + "&" + query(used)
}

func renewed(_ *http.Response, r *api.Renewed) bool { return r.ID != "" }

func query(amounts map[string]int64) string {
	query := url.Values{}
	for name, n := range amounts {
		query.Set(name, strconv.FormatInt(n, 10))
	}
	return query.Encode()
}

// Charge counts cost tokens that key has used already, say those of a call of a language model that has ended. It is never refused for
// want of tokens. The error is as Take's: sent again, it counts again. With Config.Nodes, an error that
// matches [ErrUnavailable] means that nothing was counted, and [ErrOutcomeUnknown] that it may have been.
// If Applied is false, the client repeats the charge in the background.
func (c *Client) Charge(ctx context.Context, limit, key string, cost int64) (*api.Charged, error) {
	return c.charge(ctx, call{path: onKey("charge", limit, key, cost)})
}

// ChargeNamed is Charge for a limit that counts by several keys.
func (c *Client) ChargeNamed(ctx context.Context, limit string, keys map[string]string, cost int64) (*api.Charged, error) {
	return c.charge(ctx, call{path: onKeys("charge", limit, keys, cost)})
}

// ChargeAmounts is Charge for limits that count amounts. cost is for the group's limits that count requests: pass 0 if a take or a
// reservation has already counted the request.
func (c *Client) ChargeAmounts(ctx context.Context, limit string, keys map[string]string, amounts map[string]int64, cost int64) (*api.Charged, error) {
	return c.charge(ctx, call{path: onKeys("charge", limit, keys, cost) + "&" + query(amounts), failover: true})
}

// ChargeRequest is Charge for a Request. With an IdempotencyKey, it can be repeated after any error.
func (c *Client) ChargeRequest(ctx context.Context, r Request) (*api.Charged, error) {
	call, err := r.call("charge")
	if err != nil {
		return nil, err
	}
	return c.charge(ctx, call)
}

func (c *Client) charge(ctx context.Context, call call) (*api.Charged, error) {
	if call.once = true; call.progress == nil || call.key == "" {
		call.progress = &progress{key: generateKey()}
	}
	valid := func(_ *http.Response, charged *api.Charged) bool { return charged.Limit != "" }
	charged, err := ask(ctx, c, call, valid)
	if err != nil || !needsRepeat(charged.Applied, charged.Again) {
		return charged, err
	}
	ctx = context.WithoutCancel(ctx)
	c.backlog.add(func() error {
		call.failover, call.progress = true, &progress{key: call.key}
		got, err := ask(ctx, c, call, valid)
		mayRepeat := errors.Is(err, ErrOutcomeUnknown) && c.mayRetry(call)
		if mayRepeat || err == nil && needsRepeat(got.Applied, got.Again) {
			return errUnconfirmed
		}
		return err
	})
	return charged, nil
}
