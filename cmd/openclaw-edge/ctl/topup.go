package ctl

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/openclaw/edge/node/api"
)

type topupCmd struct {
	bucketArgs
	Tokens int64  `required:"" placeholder:"N" help:"Number of tokens to add."`
	ID     string `name:"id" placeholder:"ID" help:"Idempotency key, such as an invoice number. Top-ups with the same ID are applied once."`
	confirmFlag
}

func (*topupCmd) Help() string {
	return `With --id, the command is safe to retry. Without it, every call adds tokens.`
}

func (*topupCmd) Examples() string {
	return `openclaw-edge topup credits org=acme --tokens 50000 --id invoice-1042`
}

func (c *topupCmd) Run(s *session) error {
	s.confirm = c.Confirm
	if c.ID != "" {
		s.header = http.Header{"Idempotency-Key": {c.ID}}
	}
	var t api.ToppedUp
	if _, err := c.ask(s, "POST", "/v1/topup/", &t, "tokens", strconv.FormatInt(c.Tokens, 10)); err != nil {
		return err
	}
	what := "topped up by "
	switch {
	case t.Revoked:
		what = "not topped up: this ID belongs to a revoked top-up of "
	case t.Again:
		what = "already topped up by "
	}
	s.say("%s%d: %s", what, t.Tokens, leftAfter(&t))
	s.sayNodes(t.Nodes)
	s.warnReadAs(t.ReadAs)
	warnOfTopUp(s, &t)
	if c.ID == "" && t.ID != "" {
		s.note("top-up ID: %s", name(t.ID))
	}
	if !t.Idempotent {
		s.warn("a retry would add the tokens again; use --id to make retries safe")
	}
	return nil
}

// warnOfTopUp warns if the customer can spend fewer tokens than the top-up's amount.
func warnOfTopUp(s *session, t *api.ToppedUp) {
	if t.Revoked {
		s.warn("no tokens were added; to grant them again, use a new --id")
		return
	}
	if t.DebtPaid > 0 {
		hint := "earlier usage exceeded the balance, for example after a revoked top-up or a charge"
		if t.Capacity > 0 {
			hint = "keep purchases in their own quota to protect them from a lowered allowance"
		}
		s.warn("%s of the %d tokens paid a debt, and cannot be spent; %s", number(t.DebtPaid), t.Tokens, hint)
	}
}

type revokeCmd struct {
	bucketArgs
	ID string `name:"id" required:"" placeholder:"ID" help:"ID of the top-up to revoke."`
	confirmFlag
}

func (*revokeCmd) Help() string {
	return `Use it after a refund, for example. Tokens that were already used still count as usage.`
}

func (*revokeCmd) Examples() string {
	return `openclaw-edge revoke credits org=acme --id invoice-1042`
}

func (c *revokeCmd) Run(s *session) error {
	s.confirm = c.Confirm
	var t api.ToppedUp
	if _, err := c.ask(s, "DELETE", "/v1/topup/", &t, "id", c.ID); err != nil {
		return err
	}
	s.say("revoked %s: %s", name(c.ID), leftAfter(&t))
	s.sayNodes(t.Nodes)
	return nil
}

func leftAfter(t *api.ToppedUp) string {
	return fmt.Sprintf("%s has %d tokens left, %s", bucketName(t.Limit, t.Key), t.Remaining, refills(0, &t.Quota))
}
