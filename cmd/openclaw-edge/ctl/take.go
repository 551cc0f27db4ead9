package ctl

import (
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

type bucketArgs struct {
	Limit string   `arg:"" complete:"limits" help:"Name of a limit or group, as listed by \"openclaw-edge limits\"."`
	Key   []string `arg:"" help:"Bucket key, such as a user ID or an IP address. Give multiple keys as NAME=VALUE: org=acme user=ann."`

	Literal bool `help:"Read the key as one value, even if it looks like NAME=VALUE."`
}

// check looks for names. One word is a key, whatever it has in it.
func (b *bucketArgs) check() error {
	for _, word := range b.Key {
		if name, value, _ := strings.Cut(word, "="); len(b.Key) > 1 && (name == "" || value == "") {
			return usageError{errors.New("invalid key: multiple keys must each be NAME=VALUE, such as org=acme user=ann")}
		}
	}
	return nil
}

// ask makes a call about the buckets, with its parameters: name, value, name, value. One word with = in it may be a key with
// its name, or a key that has one in it. The node knows: if the limit has no key of that name, it rejects the name, and nothing
// was taken.
func (b *bucketArgs) ask(s *session, method, call string, body any, params ...string) (status int, err error) {
	status, response, err := b.call(s, method, call, params)
	return s.decode(status, response, err, body)
}

// call is ask without decoding or showing the response.
func (b *bucketArgs) call(s *session, method, call string, params []string) (status int, body []byte, err error) {
	if err := b.check(); err != nil {
		return 0, nil, err
	}
	byName := len(b.Key) > 1 || strings.Contains(b.Key[0], "=") && !b.Literal
	status, body, err = s.call(method, b.path(call, byName, params))
	var p *problem
	if byName && len(b.Key) == 1 && errors.As(err, &p) && p.code == api.CodeUnknownName {
		status, body, err = s.call(method, b.path(call, false, params))
	}
	return status, body, s.meant(err, b.Limit, s.limitNames)
}

func (b *bucketArgs) path(call string, byName bool, params []string) string {
	path, query := call+url.PathEscape(b.Limit), url.Values{}
	if !byName {
		path += "/" + url.PathEscape(b.Key[0])
	} else {
		for _, word := range b.Key {
			name, value, _ := strings.Cut(word, "=")
			query.Add(name, value)
		}
	}
	for i := 0; i < len(params); i += 2 {
		query.Set(params[i], params[i+1])
	}
	if len(query) == 0 {
		return path
	}
	return path + "?" + query.Encode()
}

type takeCmd struct {
	keyedArgs
	Cost  int64         `default:"1" placeholder:"N" help:"Number of tokens to take (default ${default})."`
	Watch bool          `help:"Repeat the take until Ctrl-C or --count is reached. The exit code is 0 even if takes are denied."`
	Every time.Duration `default:"1s" placeholder:"1s" help:"With --watch, the interval between takes (default ${default})."`
	Count int           `placeholder:"N" help:"With --watch, stop after this many takes."`
}

func (*takeCmd) Help() string {
	return `Consumes tokens exactly as an API request does. If the bucket has too few tokens, the take is denied and the exit code is 3.`
}

func (*takeCmd) Examples() string {
	return `openclaw-edge take per-user alice --cost 5

# Take from every limit in a group.
openclaw-edge take chat org=acme user=ann

# Take one token every second until Ctrl-C.
openclaw-edge take per-user alice --watch`
}

// taken says what came of a take.
func taken(t *api.Take) string {
	if t.Reason == api.ReasonUndecided {
		return fmt.Sprintf("denied: %s is undecided, because the limit has no leader or no room for the key; retry in %s",
			bucketName(t.Limit, t.Key), span(float64(t.RetryAfterMS)))
	}
	word, end := "allowed", ""
	switch {
	case !t.Allowed && t.RetryAfterMS == api.NeverMS:
		word = "denied"
	case !t.Allowed:
		word, end = "denied", "; retry in "+span(float64(t.RetryAfterMS))
	case t.Backup:
		end = "; served from the backup bucket because refill has stopped on this node or backup buckets are turned on"
	}
	if t.Locked {
		end = ", locked out" + end
	}
	for i, limit := range t.Warning {
		end += [...]string{"; warning threshold reached for ", ", "}[min(i, 1)] + limit
		end += fmt.Sprintf(" (over %.0f%%)", 100*t.WarnedAt[limit])
	}
	return fmt.Sprintf("%s: %s has %d of %s tokens left, %s%s", word, bucketName(t.Limit, t.Key), t.Remaining, number(t.Capacity+t.ToppedUp), paidOrRefills(t.Spent, t.RefillRate, &t.Quota), end)
}

func (c *takeCmd) Run(s *session) error {
	if c.Watch {
		return c.watch(s)
	}
	t, refused, err := c.once(s)
	if err != nil {
		return err
	}
	s.say("%s", taken(t))
	s.warnUnapplied(t.Applied, t.Again)
	if refused {
		return errRefused
	}
	return nil
}

func (c *takeCmd) once(s *session) (t *api.Take, refused bool, err error) {
	t = new(api.Take)
	status, err := c.post(s, "/v1/take/", t, "cost", strconv.FormatInt(c.Cost, 10))
	return t, status == 429, err
}

// watch shows one line a take; on a terminal the last line only. A node that does not answer for
// a while is waited for: that is what one watches for.
func (c *takeCmd) watch(s *session) error {
	if c.Every <= 0 {
		return usageError{errors.New("--every must be a positive duration, such as 500ms")}
	}
	tick := time.NewTicker(c.Every)
	defer tick.Stop()
	var takes, refusals, failures int64
	for {
		t, refused, err := c.once(s)
		if errors.As(err, new(*problem)) || err != nil && takes == 0 && s.ctx.Err() == nil {
			return err
		}
		if s.ctx.Err() != nil {
			break
		}
		takes++
		line := taken(t)
		if err != nil {
			failures++
			line = "failed:  " + err.Error()
		}
		if refused {
			refusals++
		}
		c.line(s, line)
		if takes == int64(c.Count) {
			break
		}
		select {
		case <-tick.C:
			continue
		case <-s.ctx.Done():
		}
		break
	}
	if s.live {
		s.say("")
	}
	s.say("%s: %d allowed, %d denied, %d failed", Plural(int(takes), "take"), takes-refusals-failures, refusals, failures)
	return nil
}

// line shows one take with its time.
func (c *takeCmd) line(s *session, text string) {
	text = time.Now().Format(time.TimeOnly) + "  " + text
	if s.live {
		fmt.Fprint(s.out, "\r\x1b[K"+text) // back to the line's start, and clear it
		return
	}
	s.say("%s", text)
}

type bucketCmd struct{ bucketArgs }

func (*bucketCmd) Help() string {
	return `Shows the remaining tokens, and how many each node has taken and credited. WRITER identifies one run of a node, from start to stop. Debt is
usage beyond the limit, from a charge or from requests that several nodes admitted at the same time.`
}

func (*bucketCmd) Examples() string {
	return `openclaw-edge bucket per-user alice`
}

func (c *bucketCmd) Run(s *session) error {
	var got struct {
		api.Bucket
		Limits []api.Bucket `json:"limits"` // of a group
	}
	if _, err := c.ask(s, "GET", "/v1/buckets/", &got); err != nil {
		return err
	}
	if got.Limits == nil {
		got.Limits = []api.Bucket{got.Bucket}
	}
	for i := range got.Limits {
		showBucket(s, &got.Limits[i])
	}
	if len(got.Limits) > 0 {
		s.warnReadAs(got.Limits[0].ReadAs)
	}
	return nil
}

func showBucket(s *session, b *api.Bucket) {
	balance := fmt.Sprintf("has %d of %s tokens left, %s", b.Tokens, number(b.Capacity+b.ToppedUp), refills(b.RefillRate, &b.Quota))
	if b.Unlimited {
		balance = fmt.Sprintf("is unlimited, and has used %s tokens", number(b.Used))
	}
	s.say("%s %s%s", bucketName(b.Limit, b.Key), balance, standing(&api.Used{CapacityFrom: b.CapacityFrom, OverrideUntil: b.OverrideUntil, Debt: b.Debt, LockedForMS: b.LockedForMS,
		LockoutStep: b.LockoutStep, NextLockoutMS: b.NextLockoutMS, Blocked: b.Blocked, Next: b.Next, Then: b.Then}))
	var rows [][]string
	for _, o := range b.Slots {
		rows = append(rows, []string{name(o.Node), name(o.Writer), number(o.Taken), number(o.Credited)})
	}
	if !s.json && len(rows) > 0 {
		table(s.out, "NODE|WRITER|TAKEN|CREDITED", rows)
	}
}
