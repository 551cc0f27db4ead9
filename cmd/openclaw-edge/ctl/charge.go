package ctl

import (
	"fmt"
	"strconv"

	"github.com/openclaw/edge/node/api"
)

type chargeCmd struct {
	keyedArgs
	Cost int64 `default:"1" placeholder:"N" help:"Number of tokens used (default ${default})."`
}

func (*chargeCmd) Help() string {
	return `Use it when the cost is known only afterwards, such as the LLM tokens of a finished request. A charge succeeds even if the
bucket has too few tokens. The excess becomes debt, and takes are denied until the debt is repaid.`
}

func (*chargeCmd) Examples() string {
	return `openclaw-edge charge per-user alice --cost 1152`
}

func (c *chargeCmd) Run(s *session) error {
	var t api.Charged
	if _, err := c.post(s, "/v1/charge/", &t, "cost", strconv.FormatInt(c.Cost, 10)); err != nil {
		return err
	}
	debt := ""
	if t.Debt > 0 {
		debt = ", in debt by " + number(t.Debt)
	}
	s.say("charged: %s has %d of %s tokens left, %s%s",
		bucketName(t.Limit, t.Key), t.Remaining, number(t.Capacity+t.ToppedUp), paidOrRefills(t.Spent, t.RefillRate, &t.Quota), debt)
	s.warnUnapplied(t.Applied, t.Again)
	return nil
}

type creditCmd struct {
	keyedArgs
	Tokens int64 `default:"1" placeholder:"N" help:"Number of used tokens to forgive (default ${default})."`
}

func (*creditCmd) Help() string {
	return `Use it to correct a charge that was too high, for example. It never forgives more than was used.

To undo a take, use "refund". To add prepaid credits, use "topup".`
}

func (*creditCmd) Examples() string {
	return `openclaw-edge credit per-user alice --tokens 800`
}

func (c *creditCmd) Run(s *session) error {
	var t api.Credited
	if _, err := c.post(s, "/v1/credit/", &t, "tokens", strconv.FormatInt(c.Tokens, 10)); err != nil {
		return err
	}
	given := ""
	if t.Tokens < c.Tokens {
		given = fmt.Sprintf(" %d of %d", t.Tokens, c.Tokens)
	}
	s.say("credited%s: %s has %d of %s tokens left, %s",
		given, bucketName(t.Limit, t.Key), t.Remaining, number(t.Capacity+t.ToppedUp), refills(t.RefillRate, &t.Quota))
	return nil
}
