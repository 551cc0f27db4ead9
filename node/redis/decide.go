package redis

import (
	"errors"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/access"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
)

// decisionCommand is a command that reads or changes buckets. run appends exactly one reply.
type decisionCommand struct {
	name string
	who  access.Who
	run  func(t *session, args [][]byte)
}

var decisionCommands = []decisionCommand{
	{"TAKE", access.Open, (*session).take},
	{"CL.THROTTLE", access.Open, (*session).throttle},
	{"RESERVE", access.Authorized, func(t *session, args [][]byte) { t.call("RESERVE", args) }},
	{"SETTLE", access.Authorized, func(t *session, args [][]byte) { t.call("SETTLE", args) }},
	{"RENEW", access.Authorized, func(t *session, args [][]byte) { t.call("RENEW", args) }},
	{"CHARGE", access.Authorized, func(t *session, args [][]byte) { t.call("CHARGE", args) }},
}

// findDecisionCommand returns the command of this name, in any letter case, or nil.
func findDecisionCommand(name []byte) *decisionCommand {
	for i := range decisionCommands {
		if is(name, decisionCommands[i].name) {
			return &decisionCommands[i]
		}
	}
	return nil
}

// scratch is memory that the decision commands of one connection reuse.
type scratch struct {
	key []byte
}

// throttled is the limit that CL.THROTTLE counts on.
const throttled = "throttle"

// take is TAKE limit key [cost], or TAKE chat org=acme user=ann tokens=900.
func (t *session) take(words [][]byte) {
	if len(words) < 2 {
		t.fail("write TAKE LIMIT KEY [COST], or TAKE GROUP org=acme user=ann tokens=900")
		return
	}
	cost := int64(1)
	if len(words) == 3 {
		var err error
		if cost, err = strconv.ParseInt(view(words[2]), 10, 64); err != nil {
			cost = 0
		}
	}
	name, key := view(words[0]), view(words[1])
	if l := t.Limiter.Find(name); l != nil && l.Later == "" && len(l.Keys) <= 1 && len(words) <= 3 && cost > 0 && !strings.Contains(key, "=") {
		d, err := t.Limiter.Take(name, key, cost)
		t.decide(&d, d.Allowed, err)
		return
	}
	args := texts(words[1:])
	if n := len(args); cost > 0 && n == 2 {
		args[1] = "cost=" + args[1]
	}
	asks, ok, err := t.API.TakeWords(strings.Clone(name), args)
	t.decideAll(asks, ok, err)
}

// throttle is CL.THROTTLE key max_burst count period [quantity], as the module redis-cell has it.
func (t *session) throttle(words [][]byte) {
	if len(words) != 4 && len(words) != 5 {
		t.fail("Usage: CL.THROTTLE <key> <max_burst> <count per period> <period> [<quantity>]")
		return
	}
	n := [4]int64{3: 1}
	for i, word := range words[1:] {
		var err error
		if n[i], err = strconv.ParseInt(view(word), 10, 64); err != nil || n[i] < 0 || n[i] > int64(crdt.MaxCapacity/crdt.Token)-1 {
			t.fail(strconv.QuoteToASCII(view(word[:min(len(word), 32)])) + " must be a whole number that is not negative")
			return
		}
	}
	l := t.Limiter.Find(throttled)
	if l == nil || !l.Sized() {
		t.fail("CL.THROTTLE counts on a limit that the config has to have: {name: throttle, capacity: 100000, refill_rate: 10000, sized_by: caller}")
		return
	}
	rate, err := crdt.RateOf(uint64(n[1]), time.Duration(min(n[2], math.MaxInt64/int64(time.Second)))*time.Second)
	if err != nil {
		t.fail(err.Error())
		return
	}
	if l, err = l.In(limit.Size{Capacity: crdt.Milli(n[0]+1) * crdt.Token, Rate: rate}); err != nil {
		t.refuse(err)
		return
	}
	if len(words[0]) == 0 {
		t.fail("the key is empty: name what is limited")
		return
	}
	t.key = limit.AppendSized(t.key[:0], view(words[0]), rate)
	d := limiter.Decision{Limit: l, Cost: n[3]}
	if n[3] == 0 { // a look
		asks := []limiter.Ask{{Key: string(t.key), Decision: d}}
		ok := t.Limiter.TakeTogether(asks)
		t.decide(&asks[0].Decision, ok, nil)
		return
	}
	t.Limiter.TakeFrom(&d, view(t.key))
	t.decide(&d, d.Allowed, nil)
}

// call is a command that has its own words: RESERVE chat org=acme user=ann tokens=4000 ttl=2m.
func (t *session) call(name string, words [][]byte) {
	if len(words) == 0 {
		t.fail("write " + map[string]string{"RESERVE": "RESERVE GROUP org=acme tokens=4000 ttl=2m", "SETTLE": "SETTLE ID tokens=1152",
			"RENEW": "RENEW ID tokens=230 ttl=60s", "CHARGE": "CHARGE LIMIT org=acme tokens=900"}[name])
		return
	}
	args := texts(words)
	var id string
	var asks []limiter.Ask
	var err error
	switch name {
	case "RESERVE":
		if id, asks, err = t.API.ReserveWords(args[0], args[1:]); err == nil {
			t.head('*', 6)
			t.text(id)
			t.numbers(&limiter.Tightest(asks).Decision, id != "")
		}
	case "SETTLE":
		if err = t.API.SettleWords(args[0], args[1:]); err == nil {
			t.say("OK")
		}
	case "RENEW":
		if id, err = t.API.RenewWords(args[0], args[1:]); err == nil {
			t.text(id)
		}
	case "CHARGE":
		if asks, err = t.API.ChargeWords(args[0], args[1:]); err == nil {
			t.decideAll(asks, true, nil)
		}
	}
	if err != nil {
		t.refuse(err)
	}
}

func (t *session) decideAll(asks []limiter.Ask, ok bool, err error) {
	if err != nil {
		t.refuse(err)
		return
	}
	d := &asks[0].Decision
	if tightest := limiter.Tightest(asks); tightest != nil {
		d = &tightest.Decision
	}
	t.decide(d, ok, nil)
}

func (t *session) decide(d *limiter.Decision, ok bool, err error) {
	if err != nil {
		t.refuse(err)
		return
	}
	t.head('*', 5)
	t.numbers(d, ok)
}

// numbers is a decision: limited (0 or 1), capacity, remaining, seconds to wait or -1, seconds until nothing is used any more.
func (t *session) numbers(d *limiter.Decision, ok bool) {
	limited, wait := int64(0), int64(-1)
	if !ok {
		if limited = 1; !d.Never() {
			wait = seconds(d.RetryAfter)
		}
	}
	t.number(limited)
	t.number(d.Limit.Capacity.Whole())
	t.number(d.Level.Whole())
	t.number(wait)
	t.number(seconds(d.FullAfter()))
}

func seconds(d time.Duration) int64 {
	if d == api.Never {
		return -1
	}
	return int64((d + time.Second - 1) / time.Second)
}

func (t *session) refuse(err error) {
	var no *api.Refusal
	if errors.As(err, &no) || errors.Is(err, limiter.ErrUnknownLimit) {
		t.fail(err.Error())
		return
	}
	t.Log.Error("redis: command failed", "err", err)
	t.fail("a fault of this node, not of the command; its log says more")
}
