package ctl

import (
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

type reserveCmd struct {
	bucketArgs
	Cost int64         `default:"1" placeholder:"N" help:"Estimated number of tokens (default ${default})."`
	TTL  time.Duration `default:"1m" placeholder:"1m" help:"Refund the reservation if it is not settled within this time (default ${default})."`

	IdempotencyKey *string `placeholder:"ID" help:"Makes a retry with the same ID and arguments return the same reservation."`
}

func (*reserveCmd) Help() string {
	return `Reserve before a request whose cost is not yet known, such as an LLM call. The command prints a reservation ID, which you can settle on
any node. A reservation that is not settled within --ttl is refunded. If the bucket has too few tokens, the exit code is 3.`
}

func (*reserveCmd) Examples() string {
	return `openclaw-edge reserve llm alice --cost 4000 --ttl 2m
openclaw-edge reserve chat org=acme user=ann tokens=4000`
}

func (c *reserveCmd) Run(s *session) error {
	var t api.Reserved
	keyed := keyedArgs{bucketArgs: c.bucketArgs, retryFlags: retryFlags{IdempotencyKey: c.IdempotencyKey}}
	status, err := keyed.post(s, "/v1/reserve/", &t, "cost", strconv.FormatInt(c.Cost, 10), "ttl", c.TTL.String())
	if err != nil {
		return err
	}
	if status == 429 {
		s.say("%s", taken(&t.Take))
		return errRefused
	}
	s.say("reserved: %s until %s; %s has %d of %s tokens left, %s", name(t.ID), t.Expires.Format(time.RFC3339),
		bucketName(t.Limit, t.Key), t.Remaining, number(t.Capacity+t.ToppedUp), paidOrRefills(t.Spent, t.RefillRate, &t.Quota))
	return nil
}

// usedArgs say what a call has used: a number, or the amounts of a group.
type usedArgs struct {
	ID   string `arg:"" help:"Reservation ID, as printed by reserve or renew."`
	Used string `required:"" placeholder:"N" help:"Number of tokens actually used, which may be 0. For a group, list each unit: tokens=1152,usd_micros=1730."`
}

func (u *usedArgs) path(call string, more url.Values) string {
	if !strings.Contains(u.Used, "=") {
		more.Set("used", u.Used)
	} else {
		for amount := range strings.SplitSeq(u.Used, ",") {
			name, n, _ := strings.Cut(amount, "=")
			more.Add(name, n)
		}
	}
	return call + url.PathEscape(u.ID) + "?" + more.Encode()
}

type settleCmd struct{ usedArgs }

func (*settleCmd) Help() string {
	return `The difference between the estimate and the actual usage is refunded or charged. Any node can settle a reservation, and it is safe to retry.`
}

func (*settleCmd) Examples() string {
	return `openclaw-edge settle "$id" --used 812
openclaw-edge settle "$id" --used tokens=1152,usd_micros=1730`
}

func (c *settleCmd) Run(s *session) error {
	var t struct {
		api.Settled
		Limits []api.SettledPart `json:"limits"` // of a group
	}
	status, err := s.ask("POST", c.path("/v1/settle/", url.Values{}), &t)
	if err != nil {
		return err
	}
	if status == 202 {
		s.say("accepted: the settlement will be applied when the reservation reaches this node")
		return nil
	}
	note := ""
	if !t.Applied {
		note += "; not applied yet, so repeat the command if a limit is strict"
	}
	if t.Again {
		note += "; already settled"
	}
	if t.Limits == nil {
		t.Limits = []api.SettledPart{{Limit: t.Limit, Key: t.Key, Reserved: t.Reserved, Used: t.Settled.Used, Spent: t.Spent}}
	}
	for _, l := range t.Limits {
		paid := ""
		if l.Spent != nil && len(*l.Spent) > 0 {
			paid = ", " + paidBy(*l.Spent)
		}
		s.say("settled: %d of %d reserved tokens of %s were used%s", l.Used, l.Reserved, bucketName(l.Limit, l.Key), paid+note)
	}
	return nil
}

type renewCmd struct {
	usedArgs
	TTL time.Duration `default:"1m" placeholder:"1m" help:"Refund the rest of the estimate if it is not renewed or settled within this time (default ${default})."`
}

func (*renewCmd) Help() string {
	return `Records the usage so far, and prints a new reservation ID for the rest of the estimate. If you get no response, retry with the same arguments.`
}

func (*renewCmd) Examples() string {
	return `openclaw-edge renew "$id" --used tokens=230,usd_micros=345 --ttl 60s`
}

func (c *renewCmd) Run(s *session) error {
	var t api.Renewed
	if _, err := s.ask("POST", c.path("/v1/renew/", url.Values{"ttl": {c.TTL.String()}}), &t); err != nil {
		return err
	}
	s.say("renewed: %s until %s", name(t.ID), t.Expires.Format(time.RFC3339))
	return nil
}
