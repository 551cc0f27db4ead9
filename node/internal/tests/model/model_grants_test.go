package model_test

import (
	"cmp"
	"fmt"
	"net/http"
	"net/http/httptest"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// grantIDs are few, so that ids are often repeated, also for other limits and keys.
var grantIDs = []string{"inv-1", "inv-2", "inv-3"}

func isQuota(target string, limits []model.Limit) bool {
	return limits[0].Name == target && limits[0].Window != "" && !limits[0].Carries()
}

// pickGrant returns a call that names a bucket of a quota, and an id. With a probability of
// percentKnown, it tries to reuse those of an existing grant.
func (w *world) pickGrant(g *generator, percentKnown int) (c call, id model.GrantID, ok bool) {
	if c, ok = w.callFor(g, isQuota); !ok {
		return c, id, false
	}
	id = model.GrantID{Bucket: w.model.Lookup(c.limits[0], c.Keys).BucketID, ID: pick(g, grantIDs...)}
	if known := w.model.Grants(); g.percent(percentKnown) && len(known) > 0 {
		other := pick(g, known...)
		if b := w.model.Bucket(other.Bucket); b != nil && isQuota(b.Limit, w.model.Config.Resolve(b.Limit)) { // an edit may have changed the limit's kind
			c, id = w.callOf(b), other
		}
	}
	c.Amounts = nil
	return c, id, !w.model.MayBeForgotten(id)
}

// sendTopUp sends a top-up. With an empty id, it has no Idempotency-Key.
func (w *world) sendTopUp(c call, id string, tokens int64) *httptest.ResponseRecorder {
	r := newRequest("POST", c.url("topup", fmt.Sprint("tokens=", tokens)), "")
	w.logf("POST %s%s", r.URL.RequestURI(), when(id != "", " with the Idempotency-Key "+id))
	if id != "" {
		r.Header.Set("Idempotency-Key", id)
	}
	return w.serveAsOperator(r)
}

func topUp(w *world, g *generator) {
	c, id, ok := w.pickGrant(g, 30)
	if !ok {
		return
	}
	if g.percent(15) {
		id.ID = ""
	}
	tokens := 1 + g.amount()
	earlier, again := w.model.Grant(id)
	if again && g.percent(75) {
		tokens = earlier.Tokens
	}
	rec := w.sendTopUp(c, id.ID, tokens)
	if again && tokens != earlier.Tokens {
		w.expectStatus(rec, http.StatusConflict)
		return
	}
	if !again && w.model.RejectsTopUp(id.Bucket) {
		w.expectStatus(rec, http.StatusBadRequest)
		return
	}
	var got api.ToppedUp
	w.decodeOK(rec, &got)
	if got.Idempotent != (id.ID != "") {
		w.failf("the response has idempotent=%t", got.Idempotent)
	}
	id.ID = cmp.Or(id.ID, got.ID)
	w.model.TopUp(id, tokens)
	w.compareGrant(got, id, again)
}

func revoke(w *world, g *generator) {
	c, id, ok := w.pickGrant(g, 70)
	if !ok {
		return
	}
	rec := w.send("DELETE", c.url("topup", "id="+id.ID), "")
	earlier, known := w.model.Grant(id)
	if !known {
		w.expectStatus(rec, http.StatusNotFound)
		return
	}
	var got api.ToppedUp
	w.decodeOK(rec, &got)
	w.model.Revoke(id)
	w.compareGrant(got, id, earlier.Revoked)
}

func (w *world) compareGrant(got api.ToppedUp, id model.GrantID, again bool) {
	want, _ := w.model.Grant(id)
	b := w.model.Bucket(id.Bucket)
	capacity, toppedUp := w.model.SizeOf(b).Capacity, w.model.ToppedUp(b)
	sameGrant := got.ID == id.ID && got.Key == b.Key && got.Tokens == want.Tokens && got.Revoked == want.Revoked
	sameSize := got.Capacity == float64(capacity) && got.ToppedUp == float64(toppedUp)
	if !sameGrant || !sameSize || got.Again != again {
		w.failf("the response is %+v\nmodel: %+v is %+v, again: %t, topped up by %d on a capacity of %d", got, id, want, again, toppedUp, capacity)
	}
	w.afterWrite(got.Nodes)
}
