package model_test

import (
	"fmt"
	"maps"
	"net/http"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// keyedTake is an allowed take with an idempotency key.
type keyedTake struct {
	call     call
	param    string
	at       time.Time
	spent    map[string]int64
	refunded bool
}

func (k *keyedTake) url(verb string) string { return k.call.url(verb, k.param, "ttl=1h") }

func (w *world) newKeyParam() string { return fmt.Sprint("idempotency_key=", len(w.history)) }

func takeWithKey(w *world, g *generator) {
	if c, ok := w.callFor(g, takable); ok {
		w.takeWithKey(c)
	}
}

// takeWithKey sends a take with a new idempotency key. It returns nil unless the take is allowed.
func (w *world) takeWithKey(c call) *keyedTake {
	c.Keyed = true
	k := &keyedTake{call: c, param: w.newKeyParam(), at: time.Now()}
	if d := w.decide(w.decodeTake(w.send("POST", k.url("take"), "")), c.Request); d.Outcome == model.Allowed {
		w.model.RememberTake(k.param, d)
		k.spent, w.keyed = d.Spent(), append(w.keyed, k)
		return k
	}
	return nil
}

// pickTake returns a random take whose idempotency key has not expired, or nil.
func (w *world) pickTake(g *generator) *keyedTake {
	if len(w.keyed) > 0 {
		if k := pick(g, w.keyed...); time.Since(k.at) < time.Hour {
			return k
		}
	}
	return nil
}

func repeatTake(w *world, g *generator) {
	k := w.pickTake(g)
	if k == nil {
		return
	}
	rec := w.send("POST", k.url("take"), "")
	if w.model.Predict(k.call.Request).Outcome == model.Blocked {
		w.decide(w.decodeTake(rec), k.call.Request)
		return
	}
	if k.refunded {
		w.expectStatus(rec, http.StatusConflict)
		return
	}
	var got takeBody
	w.decodeOK(rec, &got)
	if got.Again == nil || !*got.Again || !maps.Equal(got.Spent, k.spent) {
		w.failf("the response is %s\nmodel: again, spent %v", rec.Body, k.spent)
	}
}

func refundTake(w *world, g *generator) {
	if k := w.pickTake(g); k != nil {
		w.refund(k)
	}
}

func (w *world) refund(k *keyedTake) {
	w.expectStatus(w.send("POST", k.url("refund"), ""), http.StatusOK)
	w.model.Refund(k.param)
	k.refunded = true
}

// refundAfterReset refunds a take whose usage was cleared, and charges it again, so that a balance
// above the capacity would show.
func refundAfterReset(w *world, g *generator) {
	k := w.pickTake(g)
	if k == nil {
		return
	}
	for _, name := range sortedKeys(k.spent) {
		c := w.callOf(w.model.Lookup(*w.model.Config.Limit(name), k.call.Keys))
		c.makePositional()
		if !w.rejectsReset(c) {
			w.expectCleared(c.url("reset", w.newKeyParam()), w.model.ResetWithKey(c.Request), false)
		}
	}
	w.betweenOperations()
	w.refund(k)
	w.betweenOperations()
	w.decodeOK(w.send("POST", k.call.url("charge"), ""), new(any))
	w.model.Charge(k.call.Request)
	w.audit()
}

func refundWithoutKey(w *world, g *generator) {
	if c, ok := w.callFor(g, func(_ string, limits []model.Limit) bool { return limits[0].Then != "" && limits[0].Exempt == nil }); ok {
		for name := range c.Amounts {
			c.Amounts[name]++ // avoid an amount of 0, whose refund is accepted without an idempotency key
		}
		w.expectStatus(w.send("POST", c.url("refund"), ""), http.StatusBadRequest)
	}
}

// resetWithKey sends a reset with an idempotency key. Sometimes it repeats the reset on a random
// node after a new take, which must not be cleared.
func resetWithKey(w *world, g *generator) {
	c, ok := w.resetCall(g)
	if !ok || w.rejectsReset(c) {
		return
	}
	url, want := c.url("reset", w.newKeyParam()), w.model.ResetWithKey(c.Request)
	w.expectCleared(url, want, false)
	if g.percent(25) {
		w.betweenOperations()
		c.Amounts = g.newCall(c.Target, c.limits).Amounts
		w.decide(w.httpTake(c), c.Request)
		w.betweenOperations()
		w.at = g.IntN(len(w.cluster.members))
		w.expectCleared(url, want, true)
	}
}

func (w *world) expectCleared(url string, want map[string]int64, again bool) {
	var got struct {
		Again  bool `json:"again"`
		Limits []struct {
			Limit   string `json:"limit"`
			Cleared int64  `json:"cleared"`
		} `json:"limits"`
	}
	rec, cleared := w.send("POST", url, ""), map[string]int64{}
	w.decodeOK(rec, &got)
	for _, l := range got.Limits {
		if l.Cleared != 0 && !w.model.Config.Limit(l.Limit).UsesRefillClock() {
			cleared[l.Limit] = l.Cleared
		}
	}
	if len(got.Limits) > 0 && got.Again != again || !maps.Equal(cleared, want) {
		w.failf("the response is %s\nmodel: cleared %v, again: %t", rec.Body, want, again)
	}
}
