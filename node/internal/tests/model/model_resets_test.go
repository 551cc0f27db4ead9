package model_test

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// resetCall returns a call without amounts. Half of them are for a locked bucket, if there is one.
func (w *world) resetCall(g *generator) (c call, ok bool) {
	c, ok = w.callFor(g, someBuckets)
	if g.percent(50) {
		for _, b := range w.model.Buckets() {
			if time.Now().Before(w.model.LockOf(b).AtMost) {
				c, ok = w.callOf(b), true
			}
		}
	}
	c.Amounts, c.Size = nil, nil
	if ok && len(c.Keys) == 0 {
		c.makePositional()
	}
	return c, ok
}

// rejectsReset reports whether the model rejects a reset, and if so, checks that the node does too.
func (w *world) rejectsReset(c call) bool {
	if !w.model.RejectsReset(c.Request) {
		return false
	}
	w.expectStatus(w.send("POST", c.url("reset"), ""), http.StatusBadRequest)
	return true
}

func reset(w *world, g *generator) {
	if c, ok := w.resetCall(g); ok && !w.rejectsReset(c) {
		w.reset(g, c)
		w.model.Reset(c.Request)
	}
}

// resetReserved resets the bucket of an open reservation and charges it, so that a refund of the
// old estimate would show.
func resetReserved(w *world, g *generator) {
	if len(w.model.Reservations) == 0 {
		reserve(w, g)
		return
	}
	parts := pick(g, w.model.Reservations...).Parts
	if len(parts) == 0 {
		return
	}
	b := w.model.Bucket(pick(g, parts...).Bucket)
	if b == nil || !hasBuckets(*w.model.Config.Limit(b.Limit)) || !w.isReachable(b) {
		return
	}
	used := w.callOf(b)
	c := used
	c.Size = nil
	if len(c.Keys) == 0 {
		c.makePositional()
	}
	if w.rejectsReset(c) {
		return
	}
	w.reset(g, c)
	w.model.Reset(c.Request)
	used.Amounts = map[string]int64{model.Cost: 1 + g.amount()}
	w.decodeOK(w.send("POST", used.url("charge"), ""), new(any))
	w.model.Charge(used.Request)
}

func endLockout(w *world, g *generator) {
	c, ok := w.resetCall(g)
	if !ok {
		return
	}
	if g.percent(50) {
		w.decodeOK(w.send("POST", c.url("reset", "only=lockout"), ""), new(any))
	} else if reply := w.redis("RESET", append(c.words(), "only=lockout")...); reply != "OK" {
		w.failf("the reply is %v", reply)
	}
	w.model.EndLockout(c.Request)
}

// reset sends a reset through a random front end. It does not update the model.
func (w *world) reset(g *generator, c call) {
	pick(g, (*world).httpReset, (*world).redisReset, (*world).nodeReset, (*world).clientReset)(w, c)
}

// raceResets sends one reset to every node within one gossip round, and a take to the first of
// them. The resets count once, and none of them cancels the take.
func raceResets(w *world, g *generator) {
	c, ok := w.resetCall(g)
	if !ok || len(w.cluster.members) == 1 || w.rejectsReset(c) {
		return
	}
	w.logf("the next requests reach all nodes at the same moment")
	w.model.Reset(c.Request)
	for i, at := range g.Perm(len(w.cluster.members)) {
		w.at = at
		w.reset(g, c)
		if i == 0 && takable(c.Target, c.limits) {
			take := c
			take.Amounts = g.newCall(c.Target, c.limits).Amounts
			w.decide(w.httpTake(take), take.Request)
		}
	}
}

// exhaust repeats a take until it has been denied twice, which random takes rarely achieve.
func exhaust(w *world, g *generator) {
	c, ok := w.callFor(g, takable)
	if !ok {
		return
	}
	w.exhaust(c)
	if i := slices.IndexFunc(c.limits, func(l model.Limit) bool { return len(l.LockoutMore) > 0 }); i >= 0 { // also provoke the second, longer lockout
		w.logf("wait for the end of a first lockout")
		w.sleep(c.limits[i].Lockout + 2*time.Second)
		w.betweenOperations()
		w.exhaust(c)
	}
}

func (w *world) exhaust(c call) {
	for tries, denials := 0, 0; tries < 8 && denials < 2; tries++ {
		if w.decide(w.httpTake(c), c.Request).Outcome != model.Allowed {
			denials++
		}
	}
}

// lockAndRead exhausts a bucket of CL.THROTTLE, and reads it with a quantity of 0.
func lockAndRead(w *world, g *generator) {
	if c, ok := w.callFor(g, isThrottle); ok {
		size := *cmp.Or(c.Size, &c.limits[0].Size)
		for _, quantity := range []int64{1, size.Capacity, 0} {
			w.throttle(c, size, quantity)
		}
	}
}
