package ctl

import (
	"fmt"
	"strconv"

	"github.com/openclaw/edge/node/api"
)

type chargeCmd struct {
	bucketArgs
	Cost int64 `default:"1" placeholder:"N" help:"Tokens that were used (default ${default})."`
}

func (*chargeCmd) Help() string {
	return `Counts what has been used already, say the tokens of a call that has ended. It is never refused. What exceeds the
capacity is a debt: takes are refused until it is paid.

    openclaw-edge charge per-api-key 3f2a… --cost 1152`
}

func (c *chargeCmd) Run(s *session) error {
	var t api.Charged
	if _, err := c.ask(s, "POST", "/v1/charge/", &t, "cost", strconv.FormatInt(c.Cost, 10)); err != nil {
		return err
	}
	debt := ""
	if t.Debt > 0 {
		debt = ", in debt by " + number(t.Debt)
	}
	s.say("charged: %s has %d of %s tokens left, %s%s", bucketName(t.Limit, t.Key), t.Remaining, number(t.Capacity+t.ToppedUp), refills(t.RefillRate, &t.Quota), debt)
	return nil
}

type creditCmd struct {
	bucketArgs
	Tokens int64 `default:"1" placeholder:"N" help:"Tokens to give back (default ${default})."`
}

func (*creditCmd) Help() string {
	return `Gives tokens back, say the part of an estimate that was not used. No more comes back than was used.

    openclaw-edge credit per-api-key 3f2a… --tokens 800`
}

func (c *creditCmd) Run(s *session) error {
	var t api.Credited
	if _, err := c.ask(s, "POST", "/v1/credit/", &t, "tokens", strconv.FormatInt(c.Tokens, 10)); err != nil {
		return err
	}
	given := ""
	if t.Tokens < c.Tokens {
		given = fmt.Sprintf(" %d of %d", t.Tokens, c.Tokens)
	}
	s.say("credited%s: %s has %d of %s tokens left, %s", given, bucketName(t.Limit, t.Key), t.Remaining, number(t.Capacity+t.ToppedUp), refills(t.RefillRate, &t.Quota))
	return nil
}
