package ctl

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
)

type topupCmd struct {
	bucketArgs
	Tokens int64  `required:"" placeholder:"N" help:"Number of tokens to add."`
	ID     string `name:"id" placeholder:"ID" help:"Idempotency key, such as an invoice number. Top-ups with the same ID are applied once."`
	confirmFlag
}

func (*topupCmd) Help() string {
	return `With --id, the command is safe to repeat. Without it, each call generates an ID for its own retries, and adds tokens.`
}

func (*topupCmd) Examples() string {
	return `openclaw-edge topup credits org=acme --tokens 50000 --id invoice-1042`
}

func (c *topupCmd) Run(s *session) error {
	s.confirm = c.Confirm
	id := cmp.Or(c.ID, rand.Text())
	var t api.ToppedUp
	if err := c.send(s, id, &t); err != nil {
		return err
	}
	what := "topped up by "
	switch {
	case t.Revoked:
		what = "not topped up: this ID belongs to a revoked top-up of "
	case t.Again && c.ID != "":
		what = "already topped up by "
	}
	s.say("%s%d: %s", what, t.Tokens, leftAfter(&t))
	s.sayNodes(t.Nodes)
	s.warnReadAs(t.ReadAs)
	warnOfTopUp(s, &t)
	if c.ID == "" && t.ID != "" {
		s.note("top-up ID: %s", name(t.ID))
	}
	return nil
}

// topUpAttempts is how often a top-up is sent while the node responds with 503.
const topUpAttempts = 3

// send sends the top-up with an ID. If it fails and may still count, the error names that ID.
func (c *topupCmd) send(s *session, id string, t *api.ToppedUp) error {
	if err := s.requireNode(); err != nil {
		return err
	}
	s.header = http.Header{"Idempotency-Key": {id}}
	mayCount := false
	for attempt := 1; ; attempt++ {
		status, body, err := c.call(s, "POST", "/v1/topup/", []string{"tokens", strconv.FormatInt(c.Tokens, 10)})
		mayCount = mayCount || err != nil && !changedNothing(err)
		p, isProblem := errors.AsType[*problem](err)
		if isProblem && p.status == http.StatusServiceUnavailable && attempt < topUpAttempts {
			select {
			case <-time.After(time.Second):
				continue
			case <-s.ctx.Done():
			}
		}
		_, err = s.decode(status, body, err, t)
		if err != nil && mayCount {
			return fmt.Errorf("%w\nThe top-up may count. Repeat the command with --id %s, so that it counts once", err, name(id))
		}
		return err
	}
}

// changedNothing reports whether a request that failed with err certainly had no effect.
func changedNothing(err error) bool {
	if p, ok := errors.AsType[*problem](err); ok {
		return p.status < http.StatusInternalServerError || p.code != "" && p.code != api.CodeOther
	}
	return errors.As(err, new(usageError)) || errors.As(err, new(notConnectedError))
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
