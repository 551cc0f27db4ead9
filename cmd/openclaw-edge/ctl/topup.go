package ctl

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/openclaw/edge/node/api"
)

type topupCmd struct {
	bucketArgs
	Tokens int64  `required:"" placeholder:"N" help:"Tokens that were bought."`
	ID     string `name:"id" placeholder:"ID" help:"Names the top-up, for example after its invoice. Sent again, it counts once."`
}

func (*topupCmd) Help() string {
	return `Lets a key use so much more of a quota, until its window ends. With --id it is safe to retry. Without, each call counts.

    openclaw-edge topup tokens org=acme --tokens 50000 --id invoice-1042`
}

func (c *topupCmd) Run(s *session) error {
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
		what = "not topped up, as that id was revoked; it was for "
	case t.Again:
		what = "already topped up by "
	}
	s.say("%s%d: %s", what, t.Tokens, leftAfter(&t))
	s.sayNodes(t.Nodes)
	if c.ID == "" && t.ID != "" {
		s.note("its id is %s", name(t.ID))
	}
	switch {
	case t.Idempotent:
	case c.ID != "":
		s.warn("a retry would count again: --id has no effect until all nodes are upgraded")
	default:
		s.warn("a retry would count again; with --id it counts once")
	}
	return nil
}

type revokeCmd struct {
	bucketArgs
	ID string `name:"id" required:"" placeholder:"ID" help:"The id of the top-up."`
}

func (*revokeCmd) Help() string {
	return `Takes a top-up back, for example after a refund. What was used of it stays used.

    openclaw-edge revoke tokens org=acme --id invoice-1042`
}

func (c *revokeCmd) Run(s *session) error {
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
