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
	Cost int64         `default:"1" placeholder:"N" help:"Tokens that it may take (default ${default})."`
	TTL  time.Duration `default:"1m" placeholder:"1m" help:"Given back after so long, if nobody settles (default ${default})."`
}

func (*reserveCmd) Help() string {
	return `Takes an estimate, say of an LLM's tokens before a call, and shows the id to settle it with, on any node;
exit status 3 if the bucket has too few. Unless it is settled, the estimate is given back after --ttl.

    openclaw-edge reserve per-api-key 3f2a… --cost 4000 --ttl 2m
    openclaw-edge settle gfjR…tQ --used 812`
}

func (c *reserveCmd) Run(s *session) error {
	var t api.Reserved
	status, err := c.ask(s, "POST", "/v1/reserve/", &t, "cost", strconv.FormatInt(c.Cost, 10), "ttl", c.TTL.String())
	if err != nil {
		return err
	}
	if status == 429 {
		s.say("%s", taken(&t.Take))
		return errRefused
	}
	s.say("reserved: %s until %s; %s has %d of %s tokens left, %s", name(t.ID), t.Expires.Format(time.RFC3339),
		bucketName(t.Limit, t.Key), t.Remaining, number(t.Capacity+t.ToppedUp), refills(t.RefillRate, &t.Quota))
	return nil
}

// usedArgs say what a call has used: a number, or the amounts of a group.
type usedArgs struct {
	ID   string `arg:"" help:"What \"openclaw-edge reserve\" showed."`
	Used string `required:"" placeholder:"N" help:"Tokens that it really took; 0: none. Of several limits: tokens=1152,usd_micros=1730."`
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
	return `Replaces a reservation's estimate by what was used: the rest is given back, or taken. Any node will do, and
sending it again changes nothing.

    openclaw-edge settle gfjR…tQ --used 812
    openclaw-edge settle gfjR…tQ.chat --used tokens=1152,usd_micros=1730`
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
		s.say("noted: this node has not heard of the reservation yet; the settlement waits for it")
		return nil
	}
	note := ""
	if !t.Applied {
		note += "; on its way to the node that reserved it"
	}
	if t.Again {
		note += "; it was settled before"
	}
	if t.Limits == nil {
		t.Limits = []api.SettledPart{{Limit: t.Limit, Key: t.Key, Reserved: t.Reserved, Used: t.Settled.Used}}
	}
	for _, l := range t.Limits {
		s.say("settled: %d of %d reserved tokens of %s were used%s", l.Used, l.Reserved, bucketName(l.Limit, l.Key), note)
	}
	return nil
}

type renewCmd struct {
	usedArgs
	TTL time.Duration `default:"1m" placeholder:"1m" help:"The rest of the estimate is given back after so long, if nobody renews or settles (default ${default})."`
}

func (*renewCmd) Help() string {
	return `Keeps the reservation of a long call alive: counts what it has used so far, and shows a new id for the rest. If no answer
comes, send the same again.

    openclaw-edge renew gfjR…tQ.chat --used tokens=230,usd_micros=345 --ttl 60s`
}

func (c *renewCmd) Run(s *session) error {
	var t api.Renewed
	if _, err := s.ask("POST", c.path("/v1/renew/", url.Values{"ttl": {c.TTL.String()}}), &t); err != nil {
		return err
	}
	s.say("renewed: %s until %s", name(t.ID), t.Expires.Format(time.RFC3339))
	return nil
}
