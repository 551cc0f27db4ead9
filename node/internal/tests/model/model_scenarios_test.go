package model_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// scenarios are sequences that random steps rarely produce. Each history ends with two of them.
var scenarios = []operation{outliveOverride, outliveOverrideLocked, resetAtMaxBuckets, editDuringLockout, editWindow, shortenWindow, restartInShortWindow}

// scenario is a limit that was added for one scenario, and a new customer of it.
type scenario struct {
	*world
	g         *generator
	name, org string // of the limit and the customer
}

// of returns the scenario of the same customer and another limit.
func (s scenario) of(limit string) scenario {
	s.name = limit
	return s
}

func (s scenario) customer() model.Customer { return model.Customer{Name: "org", Value: s.org} }

// newScenario adds a limit whose capacity is 5 by default. Its window is picked from windows, where
// "" means a refill rate, or a sliding window if l has one.
func (w *world) newScenario(g *generator, l model.Limit, windows ...string) scenario {
	name := fmt.Sprintf("s%c%c", 'a'+w.version/26, 'a'+w.version%26)
	s, cfg := scenario{w, g, name, name}, w.model.Config.Clone()
	l.Name, l.Key, l.Capacity = s.name, []string{"org"}, cmp.Or(l.Capacity, 5)
	if l.Window = pick(g, windows...); l.Window == "" && !l.UsesRefillClock() {
		l.Rate = pick(g, perMinute(2), fivePer15m, threePer7m)
	}
	cfg.Limits = append(cfg.Limits, l)
	w.deliver(g, cfg)
	w.betweenOperations()
	return s
}

func (s scenario) call(cost int64) call {
	return call{limits: s.model.Config.Resolve(s.name),
		Request: model.Request{Target: s.name, Keys: model.Keys{"org": s.org}, Amounts: map[string]int64{model.Cost: cost}}}
}

func (s scenario) take(costs ...int64) {
	for _, cost := range costs {
		s.decide(s.httpTake(s.call(cost)), s.call(cost).Request)
	}
	s.settleDown()
}

// hold reserves tokens, and returns the id, or "" if that is denied.
func (s scenario) hold(cost int64) string { return s.holdFor(cost, 20*time.Minute) }

func (s scenario) holdFor(cost int64, ttl time.Duration) string { return s.holdCall(s.call(cost), ttl) }

func (s scenario) holdCall(c call, ttl time.Duration) string {
	c.Reserve = true
	got := s.decodeTake(s.send("POST", c.url("reserve", "ttl="+ttl.String()), ""))
	if d := s.decide(got, c.Request); d.Outcome == model.Allowed {
		s.model.Reserve(got.id, c.Request, d, ttl)
		s.nameReservation(got.id)
	}
	s.settleDown()
	return got.id
}

// refund settles a reservation without usage, if it can still be settled.
func (s scenario) refund(id string) { s.settle(id, 0) }

func (s scenario) settle(id string, used int64) {
	if i := s.indexOf(id); i >= 0 {
		s.decodeOK(s.send("POST", fmt.Sprint("/v1/settle/", id, "?used=", used), ""), new(any))
		s.model.Settle(i, map[string]int64{"": used})
		s.settleDown()
	}
}

func (s scenario) renew(id string, used int64, ttl time.Duration) {
	var renewed api.Renewed
	s.decodeOK(s.send("POST", fmt.Sprint("/v1/renew/", id, "?used=", used, "&ttl=", ttl), ""), &renewed)
	s.model.Renew(s.indexOf(id), map[string]int64{"": used}, renewed.ID, ttl)
	s.nameReservation(renewed.ID)
	s.settleDown()
}

// indexOf returns the position of a reservation in the model, or -1.
func (s scenario) indexOf(id string) int {
	return slices.IndexFunc(s.model.Reservations, func(r model.Reservation) bool { return r.ID == id })
}

func (s scenario) charge(cost int64) {
	s.decodeOK(s.send("POST", s.call(cost).url("charge"), ""), new(any))
	s.model.Charge(s.call(cost).Request)
	s.settleDown()
}

func (s scenario) buy(tokens int64) {
	c := s.call(0)
	c.Amounts = nil
	s.decodeOK(s.sendTopUp(c, s.name, tokens), new(any))
	s.model.TopUp(model.GrantID{Bucket: s.model.Lookup(c.limits[0], c.Keys).BucketID, ID: s.name}, tokens)
	s.settleDown()
}

// pause waits without reading any bucket, because a read may bring a bucket up to date and so hide
// a fault.
func (s scenario) pause(d time.Duration) {
	s.logf("wait %v", d)
	s.sleep(d)
	s.settleDown()
}

func (s scenario) edit(change func(*model.Config, *model.Limit)) {
	cfg := s.model.Config.Clone()
	change(&cfg, cfg.Limit(s.name))
	s.deliver(s.g, cfg)
	s.betweenOperations()
}

func (s scenario) setWindow(window string) {
	s.edit(func(_ *model.Config, l *model.Limit) { l.Window = window })
}

func (s scenario) exhaustOverride() {
	const lasts = 5 * time.Second
	s.change(s.customer(), model.Change{Overrides: map[string]model.Size{s.name: {Capacity: 40}}, OverridesFor: lasts})
	s.take(38, pick[int64](s.g, 3, 5, 9))
	s.pause(lasts)
}

func outliveOverride(w *world, g *generator) {
	s := w.newScenario(g, model.Limit{}, "", "", "45s", "hour", "lifetime")
	s.exhaustOverride()
	pick(g, nothing, nothing, restartNode)(w, g)
	s.take(1)
	w.audit()
}

func outliveOverrideLocked(w *world, g *generator) {
	s := w.newScenario(g, model.Limit{Lockout: time.Minute}, "", "", "", "hour")
	s.exhaustOverride()
	s.take(1)
	w.audit()
}

// resetAtMaxBuckets leaves a reset bucket idle until a sweep could evict it. The settlement must
// not refund what is taken afterwards.
func resetAtMaxBuckets(w *world, g *generator) {
	s := w.newScenario(g, model.Limit{MaxBuckets: 1}, "", "hour", "month", "lifetime")
	id, c := s.hold(4), s.call(0)
	c.Amounts = nil
	w.reset(g, c)
	w.model.Reset(c.Request)
	s.pause(25 * time.Second)
	w.model.Tally.Reached[model.SweepAfterReset]++
	s.take(3)
	s.refund(id)
	w.audit()
}

// editDuringLockout shortens the setting of a running lockout, and changes other limits with it or
// afterwards.
func editDuringLockout(w *world, g *generator) {
	other := w.newScenario(g, model.Limit{}, "")
	s := w.newScenario(g, model.Limit{Lockout: time.Hour}, "", "", "day")
	s.take(5, 1)
	for range 2 {
		s.edit(func(c *model.Config, l *model.Limit) { l.Lockout, c.Limit(other.name).Rate = time.Minute, g.rate() })
		s.take(1)
	}
	pick(g, nothing, restartNode, crossMinute)(w, g)
	w.settleDown()
	w.audit()
}

// editWindow switches back and forth between two windows that may begin at the same moment, or 30
// seconds apart.
func editWindow(w *world, g *generator) {
	windows := pick(g, []string{"minute", "90s"}, []string{"minute", "90s"}, []string{"90s", "minute"}, []string{"minute", "90s", "hour", "90s"},
		[]string{"minute", "hour"}, []string{"hour", "minute"})
	s := w.newScenario(g, model.Limit{Size: model.Size{Capacity: 20}}, windows[0])
	if slices.Contains(windows, "90s") { // a minute starts 60 s into three minutes, and a window of 90s after 90 s
		w.stopAll()
		w.startAllAfter(untilNext(3*time.Minute) + pick[time.Duration](g, 40, 72, 72, 72, 92)*time.Second)
		w.betweenOperations()
	}
	if g.percent(30) {
		s.buy(3)
	}
	var ids []string
	for i := range 3 {
		ids = append(ids, s.hold(int64(2+i)))
		s.pause(pick(g, 0, 20*time.Second))
		s.take(1)
		s.setWindow(windows[(i+1)%len(windows)])
		s.take(1)
		s.pause(pick(g, 0, 0, 20*time.Second))
		if g.percent(50) {
			s.refund(pick(g, ids...))
		}
		w.audit()
	}
	for _, id := range ids {
		s.refund(id)
	}
	w.audit()
}

// takeInNextWindows takes the whole capacity in this window and the next two.
func (s scenario) takeInNextWindows() {
	for range 3 {
		s.take(5, 1)
		s.pause(s.model.Config.Limit(s.name).Length())
	}
	s.audit()
}

func restartInShortWindow(w *world, g *generator) {
	s := w.newScenario(g, model.Limit{}, "3s", "10s")
	s.take(5)
	w.stopAll()
	w.startAllAfter(time.Duration(g.IntN(12_000)) * time.Millisecond)
	w.settleDown()
	s.takeInNextWindows()
}

func shortenWindow(w *world, g *generator) {
	s := w.newScenario(g, model.Limit{}, "45s", "10s")
	s.take(5)
	s.setWindow(pick(g, "second", "3s"))
	s.takeInNextWindows()
}

// slowDownAfterEviction lowers a customer's rate on the first node that has evicted the bucket,
// while the others may still have their copies.
func slowDownAfterEviction(w *world, g *generator) {
	s := w.newScenario(g, model.Limit{Size: model.Size{Rate: perMinute(600)}, TTL: pick(g, 2*time.Second, 5*time.Second)}, "")
	s.take(5)
	s.pause(time.Second) // now the model is sure that the bucket is full
	b, deadline := w.model.Lookup(s.call(0).limits[0], s.call(0).Keys), time.Now().Add(time.Minute)
	w.logf("wait for an eviction")
	for w.holds(b) {
		if time.Now().After(deadline) {
			w.failf("no node has evicted the bucket of %s", s.name)
		}
		w.at = (w.at + 1) % len(w.cluster.members)
		w.sleep(100 * time.Millisecond)
	}
	s.change(s.customer(), model.Change{Overrides: map[string]model.Size{s.name: {Capacity: model.Inherited, Rate: fivePer15m}}})
	w.settleDown()
}

// settleWhileSuspended settles a reservation while its owner is suspended, so that both the owner
// and the node that stands in for it refund it.
func settleWhileSuspended(w *world, g *generator) {
	s := w.newScenario(g, model.Limit{Size: model.Size{Capacity: 30}, Sliding: pick(g, time.Minute, time.Hour)}, "")
	owner, id := w.at, s.hold(20)
	s.pause(pick(g, 0, 3*time.Second))
	s.take(pick[int64](g, 1, 4, 10))
	w.awayFromWindowEnd()
	w.suspend(func() {
		w.at = (owner + 1) % len(w.cluster.members)
		used := pick[int64](g, 0, 5, 15)
		s.settle(id, used)
		w.at = owner // a request that has timed out still waits in its socket
		s.decodeOK(s.send("POST", fmt.Sprint("/v1/settle/", id, "?used=", used), ""), new(any))
	})
	w.betweenOperations()
	w.audit()
	s.take(30-int64(inTokens(w.model.Used(w.model.Lookup(s.call(0).limits[0], s.call(0).Keys)))), 1)
}
