package redis

import (
	"bytes"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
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
	{"DECIDE", access.Open, (*session).describe},
	{"RESERVE", access.Authorized, (*session).reserve},
	{"SETTLE", access.Authorized, (*session).settle},
	{"RENEW", access.Authorized, (*session).renew},
	{"CHARGE", access.Authorized, (*session).charge},
	{"REFUND", access.Authorized, (*session).refund},
	{"RESET", access.Authorized, (*session).resetKey},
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
	req decision.Request
	res decision.Result
}

// decisions returns the service that decides the commands.
func (s *Server) decisions() decision.Service {
	return decision.Service{Limiter: s.Limiter, Reservations: s.Reservations}
}

// throttled is the name of the limit that CL.THROTTLE uses.
const throttled = "throttle"

// take handles TAKE limit key [cost], or TAKE chat org=acme user=ann tokens=900.
func (t *session) take(words [][]byte) {
	words, withApplied := cutWithApplied(words)
	if len(words) < 2 {
		t.fail("usage: TAKE LIMIT KEY [COST], or TAKE GROUP org=acme user=ann tokens=900")
	} else if t.decideWords(decision.Take, words) {
		t.head('*', t.replyLength(5, withApplied))
		t.numbers(withApplied)
	}
}

// describe handles DECIDE, a TAKE whose reply is a map that also has the reason for a denial, and
// warnings.
func (t *session) describe(words [][]byte) {
	words, withApplied := cutWithApplied(words)
	if len(words) < 2 {
		t.fail("usage: DECIDE LIMIT KEY [COST], or DECIDE GROUP org=acme user=ann tokens=900")
		return
	}
	if !t.decideWords(decision.Take, words) {
		return
	}
	a := t.res.Tightest()
	allowed := int64(1)
	wait := int64(0)
	if !t.res.Allowed {
		allowed, wait = 0, -1
		if !a.Never() {
			wait = api.Millis(a.RetryAfter)
		}
	}
	spent := t.res.Spent(t.res.Asks())
	t.mapHead(t.replyLength(7+min(1, len(spent)), withApplied))
	number := func(name string, n int64) { t.text(name); t.number(n) }
	text := func(name, value string) { t.text(name); t.text(value) }
	number("allowed", allowed)
	text("reason", string(t.res.Reason))
	text("limit", a.Limit.Name)
	number("capacity", t.res.Terms(a).Capacity.Whole())
	number("remaining", a.Level.Whole())
	number("retry_after_ms", wait)
	text("warning", headers.WarnedAt(t.res.Warnings()))
	if t.res.Key != decision.NoKey {
		number("again", t.again())
	}
	if withApplied {
		number("applied", appliedNumber(decision.Applied(&t.res)))
	}
	if spent != nil {
		t.text("spent")
		t.mapHead(len(spent))
		for _, name := range slices.Sorted(maps.Keys(spent)) {
			number(name, spent[name])
		}
	}
}

// reserve handles RESERVE chat org=acme user=ann tokens=4000 ttl=2m.
func (t *session) reserve(words [][]byte) {
	words, withApplied := cutWithApplied(words)
	if len(words) == 0 {
		t.fail("usage: RESERVE GROUP org=acme tokens=4000 ttl=2m")
	} else if t.decideWords(decision.Reserve, words) {
		t.head('*', t.replyLength(6, withApplied))
		t.text(t.res.ID)
		t.numbers(withApplied)
	}
}

// charge handles CHARGE tokens org=acme tokens=900.
func (t *session) charge(words [][]byte) {
	words, withApplied := cutWithApplied(words)
	if len(words) == 0 {
		t.fail("usage: CHARGE LIMIT org=acme tokens=900")
	} else if t.decideWords(decision.Charge, words) {
		t.head('*', t.replyLength(5, withApplied))
		t.numbers(withApplied)
	}
}

// refund handles REFUND, which has the same arguments as the TAKE that it undoes.
func (t *session) refund(words [][]byte) {
	if len(words) < 2 {
		t.fail("usage: REFUND LIMIT KEY cost=5 idempotency_key=ID, with the arguments of the take")
		return
	}
	if !t.parseWords(decision.Take, words) {
		return
	}
	service := t.decisions()
	t.req.Caller = t.caller()
	if err := service.Refund(&t.req, &t.res); err != nil {
		t.refuse(err)
		return
	}
	t.givenBack("tokens")
}

// givenBack appends the reply to a reset or a refund. Without an idempotency key, the reply is OK.
// With one, it is a map, in which the field with the given name holds the amount that was returned
// to each limit.
func (t *session) givenBack(name string) {
	if t.res.Key == decision.NoKey {
		t.say("OK")
		return
	}
	asks := t.res.Asks()
	if t.res.Key == decision.KeyIgnored {
		asks = nil
	}
	t.mapHead(2)
	t.text("again")
	t.number(t.again())
	t.text(name)
	t.mapHead(len(asks))
	for i := range asks {
		t.text(asks[i].Limit.Name)
		t.number(asks[i].Cost)
	}
}

// cutWithApplied removes a leading WITHAPPLIED, the option that adds the field "applied" to a
// reply. The option precedes the limit or the ID, because any later word could be a customer's key.
// It cannot be mistaken for a limit, as limit names are never in upper case.
func cutWithApplied(words [][]byte) (rest [][]byte, found bool) {
	if len(words) > 0 && view(words[0]) == "WITHAPPLIED" {
		return words[1:], true
	}
	return words, false
}

// appliedNumber encodes the HTTP API's field "applied" as an integer: 1 for true, 0 for false, and
// -1 if the field is absent.
func appliedNumber(applied *bool) int64 {
	switch {
	case applied == nil:
		return -1
	case *applied:
		return 1
	}
	return 0
}

// replyLength returns length plus the number of optional elements: "again" if the command has an
// idempotency key, and "applied" if it was requested.
func (t *session) replyLength(length int, withApplied bool) int {
	if t.res.Key != decision.NoKey {
		length++
	}
	if withApplied {
		length++
	}
	return length
}

// again returns the reply element "again": 1 for a repeated command, -1 if its idempotency key was
// ignored, and otherwise 0.
func (t *session) again() int64 {
	return [...]int64{decision.KeyAgain: 1, decision.KeyIgnored: -1}[t.res.Key]
}

func (t *session) caller() *audit.Caller {
	return &audit.Caller{Log: t.Audit, Via: "redis", Credential: t.Gate.Credential(t.token), Peer: t.peer, Actor: t.clientName}
}

// resetKey handles RESET login alice, or RESET login alice only=lockout.
func (t *session) resetKey(words [][]byte) {
	if len(words) == 0 {
		t.fail("usage: RESET LIMIT KEY, or RESET GROUP org=acme user=ann; add only=lockout to keep the usage")
	} else if t.decideWords(decision.Reset, words) {
		t.givenBack("cleared")
	}
}

// decideWords decides LIMIT KEY [COST] or LIMIT NAME=VALUE…. It returns false if it has replied
// with an error.
func (t *session) decideWords(op decision.Op, words [][]byte) bool {
	return t.parseWords(op, words) && t.decide()
}

// parseWords sets t.req. It returns false if it has replied with an error.
func (t *session) parseWords(op decision.Op, words [][]byte) bool {
	t.req = decision.Request{Op: op, Name: view(words[0]), Example: example}
	if op == decision.Reset {
		t.req.Caller = t.caller()
	}
	words = words[1:]
	var err error
	switch hasCost := len(words) == 2 && isNumber(words[1]); {
	case (len(words) == 1 || hasCost && op == decision.Take) && bytes.IndexByte(words[0], '=') < 0:
		// Fast path: there are no NAME=VALUE arguments, so the words need not be copied.
		t.req.Key, t.req.HasCost = view(words[0]), hasCost
		if hasCost {
			t.req.Cost, err = decision.ParseTokens("cost", strings.TrimPrefix(view(words[1]), "+"), 1)
		}
	default:
		args, service := texts(words), t.decisions()
		if hasCost || len(words) > 2 && isNumber(words[1]) && !strings.Contains(args[0], "=") {
			args[1] = "cost=" + args[1]
		}
		err = service.ParseWords(&t.req, args)
		t.req.Anonymous = t.req.IdempotencyKey != "" && t.Gate.Credential(t.token) == "none"
	}
	if err != nil {
		t.refuse(err)
		return false
	}
	return true
}

// isNumber reports whether a word looks like a number. It includes negative numbers and fractions,
// so that these get an error about an invalid cost.
func isNumber(word []byte) bool { return len(word) > 0 && len(bytes.Trim(word, "0123456789+-.")) == 0 }

// example formats a valid command, for use in error messages. See decision.Request.Example.
func example(op decision.Op, name string, keys []string) string {
	return strings.ToUpper(op.String()) + " " + name + " " + strings.Join(keys, "=… ") + "=…"
}

// decide decides t.req. It returns false if it has replied with an error. A denial is never sent as
// an error, because clients fail open on errors.
func (t *session) decide() bool {
	service := t.decisions()
	var err error
	if t.declines {
		err = service.Decline(&t.req, &t.res)
	} else {
		err = service.Do(&t.req, &t.res)
	}
	if err != nil {
		t.refuse(err)
	}
	return err == nil
}

// throttle handles CL.THROTTLE key max_burst count period [quantity], as defined by the redis-cell
// module.
func (t *session) throttle(words [][]byte) {
	if len(words) != 4 && len(words) != 5 {
		t.fail("Usage: CL.THROTTLE <key> <max_burst> <count per period> <period> [<quantity>]")
		return
	}
	n := [4]int64{3: 1}
	for i, word := range words[1:] {
		var err error
		if n[i], err = strconv.ParseInt(view(word), 10, 64); err != nil || n[i] < 0 || n[i] > int64(crdt.MaxCapacity/crdt.Token)-1 {
			t.fail(strconv.QuoteToASCII(view(word[:min(len(word), 32)])) + " must be a non-negative integer")
			return
		}
	}
	set := t.Limiter.InForce()
	if l := set.Find(throttled); l == nil || !l.Sized() {
		t.fail("CL.THROTTLE requires a limit named throttle; add this to limits in the node's config: {name: throttle, capacity: 100000, refill_rate: 10000, sized_by: caller}")
		return
	}
	rate, err := crdt.RateOf(uint64(n[1]), time.Duration(min(n[2], math.MaxInt64/int64(time.Second)))*time.Second)
	if err != nil {
		t.fail(err.Error())
		return
	}
	t.req = decision.Request{Name: throttled, Set: set, Key: view(words[0]), Cost: n[3], HasCost: true, Example: example,
		Size: limit.Size{Capacity: crdt.Milli(n[0]+1) * crdt.Token, Rate: rate}, HasSize: true}
	switch key := t.req.Key; {
	case key == "":
		t.fail("the key is empty")
		return
	case len(key) > crdt.MaxKey: // Redis allows longer keys than a bucket does, so hash them
		t.req.Key = string(api.AppendHash(nil, key))
	}
	if n[3] == 0 {
		t.req.Op = decision.Read
	}
	if !t.decide() {
		return
	}
	if t.req.Op == decision.Read && t.res.Customer != "" { // a caller may rely on a read alone, so the reply shows that the customer is blocked
		d := t.res.Tightest()
		d.Blocked = true
		d.RetryAfter = api.Never
		t.res.Allowed = false
	}
	if t.req.Op == decision.Read && t.res.Buckets[0].LockedFor > 0 { // likewise, a read during a lockout shows no remaining tokens
		d := t.res.Tightest()
		d.Level, d.LockedFor = 0, t.res.Buckets[0].LockedFor
		d.ResetAfter = max(d.ResetAfter, d.LockedFor)
	}
	t.head('*', 5)
	t.numbers(false)
}

// settle handles SETTLE id tokens=1152.
func (t *session) settle(words [][]byte) {
	words, withApplied := cutWithApplied(words)
	if len(words) == 0 {
		t.fail("usage: SETTLE ID tokens=1152")
		return
	}
	var parts []reserve.Settled
	service := t.decisions()
	args, err := decision.Pairs(texts(words[1:]))
	if err == nil {
		parts, err = service.Settle(string(words[0]), args)
	}
	switch {
	case err != nil:
		t.refuse(err)
	case withApplied:
		applied := !slices.ContainsFunc(parts, func(p reserve.Settled) bool { return !p.Applied })
		t.number(appliedNumber(&applied))
	default:
		t.say("OK")
	}
}

// renew handles RENEW id tokens=230 ttl=60s.
func (t *session) renew(words [][]byte) {
	if len(words) == 0 {
		t.fail("usage: RENEW ID tokens=230 ttl=60s")
		return
	}
	var out reserve.Reserved
	service := t.decisions()
	args, err := decision.Pairs(texts(words[1:]))
	if err == nil {
		out, err = service.Renew(string(words[0]), args)
	}
	if err != nil {
		t.refuse(err)
		return
	}
	t.text(out.ID)
}

// numbers appends the five integers of a decision: limited (0 or 1), capacity, remaining tokens,
// seconds to wait or -1, and seconds until the bucket is full again. The optional elements that
// replyLength counts follow.
func (t *session) numbers(withApplied bool) {
	d := t.res.Tightest()
	limited := int64(0)
	wait := int64(-1)
	if !t.res.Allowed {
		limited = 1
		if !d.Never() {
			wait = seconds(d.RetryAfter)
		}
	}
	t.number(limited)
	t.number(t.res.Terms(d).Capacity.Whole())
	t.number(d.Level.Whole())
	t.number(wait)
	t.number(seconds(d.FullAfter()))
	if t.res.Key != decision.NoKey {
		t.number(t.again())
	}
	if withApplied {
		t.number(appliedNumber(decision.Applied(&t.res)))
	}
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
	t.fail("internal error; see the node's log for details")
}
