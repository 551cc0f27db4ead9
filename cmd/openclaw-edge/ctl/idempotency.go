package ctl

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"

	"github.com/openclaw/edge/node/api"
)

// keyedArgs are the arguments of a command that can be retried safely.
type keyedArgs struct {
	bucketArgs
	retryFlags
}

type retryFlags struct {
	IdempotencyKey *string `placeholder:"ID" help:"Makes a retry with the same ID and arguments count once."`
	TTL            string  `name:"ttl" placeholder:"1m" help:"With --idempotency-key, how long retries may come, up to 1h."`
}

// post sends a POST request like session.ask, and adds the idempotency key and its TTL. It tells
// the user if the node reports a repeated request or ignores the key.
func (k *keyedArgs) post(s *session, call string, body any, params ...string) (status int, err error) {
	if k.TTL != "" {
		params = append(params, "ttl", k.TTL)
	}
	if k.IdempotencyKey == nil {
		return k.ask(s, "POST", call, body, params...)
	}
	var raw json.RawMessage
	if status, err = k.ask(s, "POST", call, &raw, append(params, "idempotency_key", *k.IdempotencyKey)...); err != nil {
		return status, err
	}
	var outcome struct {
		Again *bool `json:"again"`
	}
	if status != http.StatusNoContent {
		err = errors.Join(json.Unmarshal(raw, body), json.Unmarshal(raw, &outcome))
	}
	if outcome.Again == nil {
		s.warn("the node ignored the idempotency key, so a retry would count again")
	} else if *outcome.Again {
		s.note("already applied, so nothing has changed")
	}
	return status, err
}

type refundCmd struct {
	keyedArgs
	Cost int64 `default:"1" placeholder:"N" help:"Cost of the take (default ${default})."`
}

func (*refundCmd) Help() string {
	return `Give the arguments of the take. With its idempotency key, the tokens return once, and to the window of the take.`
}

func (*refundCmd) Examples() string {
	return `openclaw-edge refund per-user alice --cost 5 --idempotency-key job-17`
}

func (c *refundCmd) Run(s *session) error {
	var t api.Credited
	switch status, err := c.post(s, "/v1/refund/", &t, "cost", strconv.FormatInt(c.Cost, 10)); {
	case err != nil:
		return err
	case status == http.StatusAccepted:
		s.say("no take with this idempotency key and these arguments is known; it is canceled if it appears")
	case status == http.StatusNoContent:
		s.say("refunded")
	default:
		s.say("refunded %d: %s has %d of %s tokens left", t.Tokens, bucketName(t.Limit, t.Key), t.Remaining, number(t.Capacity+t.ToppedUp))
	}
	return nil
}
