package model_test

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// operation sends something to the current node, applies it to the model, and compares the results.
// It does nothing if the config has no suitable limit.
type operation func(w *world, g *generator)

type weightedOperation struct {
	weight int
	run    operation
}

// byWeight repeats each operation as often as its weight says.
func byWeight(ops []weightedOperation) (all []operation) {
	for _, op := range ops {
		all = append(all, slices.Repeat([]operation{op.run}, op.weight)...)
	}
	return all
}

// operations lists the operations that a history can contain, with their relative frequencies.
var operations = []weightedOperation{
	{8, takeThrough((*world).httpTake, nil)},
	{9, takeThrough((*world).httpCheck, forProxy)},
	{5, takeThrough((*world).redisTake, nil)},
	{4, takeThrough((*world).redisDecide, nil)},
	{4, takeThrough((*world).nodeDecide, forGo)},
	{4, takeThrough((*world).embeddedMiddleware, func(g *generator, c *call) { forGo(g, c); forMiddleware(g, c) })},
	{4, takeThrough((*world).clientMiddleware, forClient)},
	{4, takeEmbedded},
	{6, takeBatch},
	{7, takeEnvoy},
	{4, takeThrottle},
	{9, reserve},
	{4, settle},
	{3, renew},
	{4, charge},
	{3, credit},
	{3, reset},
	{1, endLockout},
	{2, resetReserved},
	{2, exhaust},
	{1, lockAndRead},
	{4, topUp},
	{1, revoke},
	{8, changeAccount},
	{1, blockNetwork},
	{1, clearAccount},
	{1, eraseCustomer},
	{3, readUsage},
	{5, func(w *world, _ *generator) { w.audit() }},
	{4, edit},
	{1, revert},
	{3, editForAWhile},
	{1, idle},
	{5, wait},
	{1, crossMinute},
	{1, restartNode},
	{1, restartCluster},
	{1, crashNode},
	{2, race},
	{2, raceCredits},
	{2, raceResets},
	{1, writeOnSeveralNodes},
	{1, crashAfterWrite},
	{1, writeWhileDown},
	{1, writeInPartition},
	{1, restoreFreshBackup},
	{1, restoreOwnBackup},
	{1, restoreIntoEmptyCluster},
	{1, restoreOtherCluster},
}

// takeThrough returns a take through one front end. adapt, if not nil, adjusts the call to that
// front end.
func takeThrough(send func(*world, call) response, adapt func(*generator, *call)) operation {
	return func(w *world, g *generator) {
		c, ok := w.callFor(g, takable)
		if !ok {
			return
		}
		g.addMistake(&c)
		if adapt != nil {
			adapt(g, &c)
		}
		w.decide(send(w, c), c.Request)
	}
}

func forMiddleware(g *generator, c *call) {
	c.Attributes = g.attributes()
	c.ProbeMissing, c.Amounts[model.Cost] = true, cmp.Or(c.Amounts[model.Cost], 1)
	if len(c.Keys) > 1 {
		c.key = "" // send named keys, because Config.Key returns one value and does not split it at |
	}
}

// forClient adapts a call to the middleware of node/client. It is like forMiddleware, but that
// client adds an idempotency key to takes from strict limits.
func forClient(g *generator, c *call) {
	forMiddleware(g, c)
	c.Keyed = true
}

// forGo adapts a call to the Go API: it restores a part of the key that addMistake has removed. Go
// calls accept an incomplete key, but no other front end can read its bucket.
func forGo(g *generator, c *call) {
	for _, name := range keyNames(c.limits) {
		if c.Keys[name] == "" && len(c.limits) == 1 {
			c.Keys[name] = g.caller()[name]
			c.makePositional()
		}
	}
}

func takeEmbedded(w *world, g *generator) {
	if c, ok := w.callFor(g, takableLimit); ok {
		g.addMistake(&c)
		forGo(g, &c)
		c.onlyCost()
		w.decide(w.nodeTake(c), c.Request)
	}
}

func (w *world) severalCalls(g *generator, n int) (calls []call) {
	for range n {
		if c, ok := w.callFor(g, takable); ok {
			calls = append(calls, c)
		}
	}
	return calls
}

func takeBatch(w *world, g *generator) {
	switch atomic, calls := g.percent(50), w.severalCalls(g, 1+g.IntN(3)); {
	case calls == nil:
	case atomic:
		w.atomicBatch(calls)
	default:
		w.independentBatch(calls)
	}
}

func takeEnvoy(w *world, g *generator) {
	var descriptors []envoyCall
	for _, c := range w.severalCalls(g, 1+g.IntN(2)) {
		descriptors = append(descriptors, g.newEnvoyCall(c))
	}
	if descriptors != nil {
		w.envoy(descriptors)
	}
}

func isThrottle(target string, limits []model.Limit) bool {
	return target == throttleLimit && limits[0].Sized
}

func takeThrottle(w *world, g *generator) {
	if c, ok := w.callFor(g, isThrottle); ok {
		g.addMistake(&c)
		w.throttle(c, *cmp.Or(c.Size, &c.limits[0].Size), g.amount())
	}
}

func (g *generator) ttl() time.Duration {
	return pick(g, 2*time.Second, 5*time.Second, 20*time.Minute, 20*time.Minute)
}

func reserve(w *world, g *generator) {
	c, ok := w.callFor(g, anyTarget)
	if !ok {
		return
	}
	c.Reserve = true
	g.addMistake(&c)
	w.reserve(g, c)
}

func (w *world) reserve(g *generator, c call) {
	var got response
	ttl := g.ttl()
	param := "ttl=" + ttl.String()
	if g.percent(50) {
		got = w.decodeTake(w.send("POST", c.url("reserve", param), ""))
	} else {
		got = w.fromNumbers(w.redis("RESERVE", append(c.words(), param)...), c.Request)
	}
	if d := w.decide(got, c.Request); d.Outcome == model.Allowed {
		w.model.Reserve(got.id, c.Request, d, ttl)
		w.nameReservation(got.id)
	}
}

// pickReservation returns the index of a random reservation and a random usage, both as a map for
// the model and as request parameters.
func (w *world) pickReservation(g *generator) (i int, used map[string]int64, params []string) {
	used = map[string]int64{"": g.amount()}
	for _, name := range amountNames {
		used[name] = g.amount()
	}
	i = g.IntN(len(w.model.Reservations))
	for _, p := range w.model.Reservations[i].Parts {
		if param := fmt.Sprint(cmp.Or(p.Limit.Counts, "used"), "=", used[p.Limit.Counts]); !p.Limit.InFlight && !slices.Contains(params, param) {
			params = append(params, param)
		}
	}
	return i, used, params
}

func settle(w *world, g *generator) {
	if len(w.model.Reservations) == 0 {
		return
	}
	i, used, params := w.pickReservation(g)
	id := w.model.Reservations[i].ID
	if w.model.Reservations[i].Lost() {
		w.expectStatus(w.send("POST", "/v1/settle/"+id+query(params), ""), w.statusOfLost(id, http.StatusGone))
		w.model.Settle(i, used)
		return
	}
	for range pick(g, 1, 1, 1, 2) { // a repeated settlement counts once
		if g.percent(50) {
			w.decodeOK(w.send("POST", "/v1/settle/"+id+query(params), ""), new(any))
		} else if reply := w.redis("SETTLE", append([]string{id}, params...)...); reply != "OK" {
			w.failf("the reply is %v", reply)
		}
	}
	w.model.Settle(i, used)
}

// withPresentAmounts adds the amounts that edits have added to the group of a reservation. A node
// that lacks the reservation cannot know that it needs fewer.
func (w *world) withPresentAmounts(id string, params []string) []string {
	_, group, _ := strings.Cut(id, ".")
	for _, l := range w.model.Config.Resolve(group) {
		isGiven := func(param string) bool { return strings.HasPrefix(param, l.Counts+"=") }
		if l.Counts != "" && !slices.ContainsFunc(params, isGiven) {
			params = append(params, l.Counts+"=0")
		}
	}
	return params
}

// statusOfLost returns the status for the settlement or renewal of a reservation that no node has.
// The id of a group's reservation names the group, and is invalid once that cannot be reserved any
// more.
func (w *world) statusOfLost(id string, usual int) int {
	hasPart := func(l model.Limit) bool { return l.InFlight || l.Counts != "" }
	if _, group, ok := strings.Cut(id, "."); ok && !slices.ContainsFunc(w.model.Config.Resolve(group), hasPart) {
		return http.StatusNotFound
	}
	return usual
}

func renew(w *world, g *generator) {
	if len(w.model.Reservations) == 0 {
		return
	}
	i, used, params := w.pickReservation(g)
	old, ttl := w.model.Reservations[i], g.ttl()
	params = append(params, "ttl="+ttl.String())
	if old.Lost() {
		w.expectStatus(w.send("POST", "/v1/renew/"+old.ID+query(w.withPresentAmounts(old.ID, params)), ""), w.statusOfLost(old.ID, http.StatusServiceUnavailable))
		return
	}
	var renewed api.Renewed
	if g.percent(50) {
		w.decodeOK(w.send("POST", "/v1/renew/"+old.ID+query(params), ""), &renewed)
	} else {
		reply := w.redis("RENEW", append([]string{old.ID}, params...)...)
		if renewed.ID, _ = reply.(string); renewed.ID == "" {
			w.failf("the reply is %v", reply)
		}
	}
	w.model.Renew(i, used, renewed.ID, ttl)
	w.nameReservation(renewed.ID)
}

func someBuckets(target string, limits []model.Limit) bool {
	return slices.ContainsFunc(limits, hasBuckets) && !onlyBans(target, limits)
}

func charge(w *world, g *generator) {
	c, ok := w.callFor(g, someBuckets)
	if !ok {
		return
	}
	if g.percent(50) {
		w.decodeOK(w.send("POST", c.url("charge"), ""), new(any))
	} else if reply, failed := w.redis("CHARGE", c.words()...).(redisError); failed {
		w.failf("the reply is %v", reply)
	}
	w.model.Charge(c.Request)
}

func credit(w *world, g *generator) {
	if c, ok := w.callFor(g, someBuckets); ok {
		w.credit(c, w.at)
	}
}

// credit sends a credit to each of these nodes.
func (w *world) credit(c call, nodes ...int) {
	tokens, sent := cmp.Or(c.Amounts[model.Cost], 1), c
	c.Amounts = c.namedAmounts()
	sent.Amounts = c.Amounts
	if len(c.Amounts) == 0 {
		c.Amounts, sent.Amounts = map[string]int64{model.Cost: tokens}, map[string]int64{"tokens": tokens}
	}
	for _, w.at = range nodes {
		w.decodeOK(w.send("POST", sent.url("credit"), ""), new(any))
	}
	w.model.Credit(c.Request, len(nodes))
}

func wait(w *world, g *generator) {
	d := pick(g, 300*time.Millisecond, time.Second, 3*time.Second, 8*time.Second)
	w.logf("wait %v", d)
	w.sleep(d)
}

// crossMinute waits for the next minute. Histories start shortly before the end of a month, so this
// can end longer windows too.
func crossMinute(w *world, _ *generator) {
	w.logf("wait for the next minute")
	w.sleep(untilNext(time.Minute))
}

func untilNext(period time.Duration) time.Duration {
	return time.Until(time.Now().Truncate(period).Add(period))
}
