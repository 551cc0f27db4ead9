package model_test

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

const blockReason = "unpaid"

// pickCustomer returns a key that some limit counts by, and a caller's value for it.
func (w *world) pickCustomer(g *generator) (c model.Customer, ok bool) {
	names := keyNames(g.config.Limits)
	if names == nil {
		return c, false
	}
	name := pick(g, names...)
	return model.Customer{Name: name, Value: g.caller()[name]}, slices.Contains(keyNames(w.model.Config.Limits), name)
}

func customerPath(route string, c model.Customer) string {
	return "/-/" + route + "/" + c.Name + "=" + url.PathEscape(c.Value)
}

// newChange returns a change of the plan, the block or the overrides, or sometimes of several of
// them. A few changes are invalid.
func (w *world) newChange(g *generator, c model.Customer) (change model.Change) {
	for more := true; more; more = g.percent(25) {
		switch n := g.IntN(10); {
		case n < 4:
			change.Plan = new(pick(g, slices.Concat(planNames, planNames, []string{""})...))
		case n < 6:
			change.Blocked, change.BlockedFor = g.block(40)
		default:
			change.Overrides, change.OverridesFor = w.newOverrides(g, c), pick(g, 0, 0, 15*time.Second, 30*time.Minute)
		}
	}
	change.Replace = change.Plan != nil // some of the changes, without another random number
	return change
}

// block returns whether to block, and for how long.
func (g *generator) block(percent int) (*bool, time.Duration) {
	if !g.percent(percent) {
		return new(false), 0
	}
	return new(true), pick(g, 0, 0, 15*time.Second, 15*time.Second, 30*time.Minute)
}

// blockNetwork blocks or unblocks a network. Some of the networks contain others.
func blockNetwork(w *world, g *generator) {
	c := model.Customer{Name: model.AddressKey, Value: pick(g, "10.0.0.0/8", "203.0.113.0/24", "203.0.0.0/16", "203.0.113.8/29", "2001:db8::/48", "2001:db8::/32")}
	var change model.Change
	change.Blocked, change.BlockedFor = g.block(70)
	if slices.Contains(keyNames(w.model.Config.Limits), c.Name) {
		got, _ := w.change(c, change)
		w.compareAccount(got, c)
	}
}

func (w *world) newOverrides(g *generator, c model.Customer) map[string]model.Size {
	overrides := map[string]model.Size{}
	for len(overrides) == 0 {
		for _, l := range w.model.Config.Limits {
			size := model.Size{Capacity: pick(g, model.Inherited, g.anyCapacity(), g.anyCapacity(), g.anyCapacity())}
			if l.Rate > 0 && g.percent(40) {
				size.Rate = g.rate()
			}
			if g.percent(2) || slices.Contains(l.Key, c.Name) && !l.Sized && g.percent(60) {
				overrides[l.Name] = size
			}
		}
	}
	return overrides
}

func changeJSON(change model.Change) string {
	body, overrides := map[string]any{}, map[string]any{}
	if change.Plan != nil {
		body["plan"] = *change.Plan
	}
	if change.Blocked != nil {
		body["blocked"] = when(*change.Blocked, blockReason)
	}
	if change.BlockedFor > 0 {
		body["blocked_for"] = durationText(change.BlockedFor)
	}
	for name, size := range change.Overrides {
		body["overrides"] = overrides
		switch {
		case size == model.NoOverride:
			overrides[name] = nil
		case size.Rate == 0 && change.OverridesFor == 0:
			overrides[name] = capacityValue(size.Capacity)
		case size.Rate == 0:
			overrides[name] = map[string]any{"capacity": capacityValue(size.Capacity)}
		case size.Capacity == model.Inherited:
			overrides[name] = map[string]any{"refill_rate": rateText(size)}
		default:
			overrides[name] = map[string]any{"capacity": capacityValue(size.Capacity), "refill_rate": rateText(size)}
		}
		if fields, ok := overrides[name].(map[string]any); ok && change.OverridesFor > 0 {
			fields["for"] = durationText(change.OverridesFor)
		}
	}
	text, err := json.Marshal(body)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// change sends a change, and applies it to the model. It reports false if the change is rejected.
func (w *world) change(c model.Customer, change model.Change) (got api.Customer, ok bool) {
	change.Replace = change.Replace || w.model.EndsTooClose(c, change)
	rec := w.send("PUT", customerPath("plans", c)+when(change.Replace, "?replace=true"), changeJSON(change))
	switch {
	case !w.model.IsValid(c, change):
		w.expectStatus(rec, http.StatusBadRequest)
		return got, false
	case w.model.ShortensOverride(c, change):
		w.expectStatus(rec, http.StatusConflict)
		w.sleep(0)
		return got, false
	}
	w.decodeOK(rec, &got)
	if got.KeptBlock != w.model.KeepsBlock(c, change) {
		w.failf("kept_block is %t", got.KeptBlock)
	}
	w.model.Change(c, change)
	w.afterWrite(got.Nodes)
	return got, true
}

func changeAccount(w *world, g *generator) {
	if c, ok := w.pickCustomer(g); ok {
		if got, ok := w.change(c, w.newChange(g, c)); ok {
			w.compareAccount(got, c)
		}
	}
}

func clearAccount(w *world, g *generator) {
	if c, ok := w.pickCustomer(g); ok {
		var got api.Customer
		w.decodeOK(w.send("DELETE", customerPath("plans", c), ""), &got)
		w.model.Clear(c)
		w.compareAccount(got, c)
		w.afterWrite(got.Nodes)
	}
}

// erase erases a customer, and returns whether the node has lifted a block.
func (w *world) erase(c model.Customer) (unblocked bool) {
	var got api.Erased
	w.decodeOK(w.send("POST", customerPath("erase", c), ""), &got)
	w.model.Erase(c)
	w.afterWrite(got.Nodes)
	return got.Unblocked
}

func eraseCustomer(w *world, g *generator) {
	if c, ok := w.pickCustomer(g); ok && !w.model.HasRekeyedPart(c) { // a reservation does not record the names of its keys
		if blocked := w.model.Account(c).Blocked; w.erase(c) != blocked {
			w.failf("unblocked is %t, want %t", !blocked, blocked)
		}
	}
}

// afterWrite checks how many nodes have confirmed an administrative write, and advances the model
// by the time that the write took.
func (w *world) afterWrite(nodes int) {
	if want := w.cluster.reachableFrom(w.node()); nodes != want {
		w.failf("%d nodes have the write, want %d", nodes, want)
	}
	w.sleep(0)
}

func (w *world) compareAccount(got api.Customer, c model.Customer) {
	want, overrides := w.model.Account(c), map[string]model.Size{}
	for _, o := range got.Overrides {
		if ends := *cmp.Or(o.Until, new(time.Time)); ends.Sub(want.OverrideEnds[o.Limit]).Abs() > 2*time.Second {
			w.failf("the override of %s for %s ends at %v\nmodel: %v", o.Limit, c, ends, want.OverrideEnds[o.Limit])
		}
		capacity := int64(o.Capacity)
		if capacity == 0 && !o.ZeroCapacity {
			capacity = model.Inherited
		}
		overrides[o.Limit] = model.Size{Capacity: capacity, Rate: model.Rate(math.Round(o.RefillRate * float64(model.Per(1, time.Second))))}
	}
	if got.Customer != c.String() || got.Plan != want.Plan || got.Blocked != when(want.Blocked, blockReason) || !maps.Equal(overrides, want.Overrides) {
		w.failf("%s has the plan %q, the block %q and the overrides %v\nmodel: %v has %+v", got.Customer, got.Plan, got.Blocked, overrides, c, want)
	}
	if ends := *cmp.Or(got.BlockedUntil, new(time.Time)); ends.Sub(want.BlockEnds).Abs() > 2*time.Second || (got.BlockedBy != "") != w.model.InBlockedNetwork(c) {
		w.failf("%s is blocked until %v, and by the network %q\nmodel: until %v, by a network: %t", c, ends, got.BlockedBy, want.BlockEnds, w.model.InBlockedNetwork(c))
	}
}
