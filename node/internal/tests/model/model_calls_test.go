package model_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// call is a request, and how its keys are written.
type call struct {
	model.Request
	limits []model.Limit
	key    string // the positional key; empty if keys are given by name

	forwarded bool // a proxy sends X-Forwarded-Method and X-Forwarded-Uri instead of X-Original-*
}

var keyValues = map[string][]string{
	"org":           {"acme", "globex"},
	model.LowerKey:  {"ann", "Ann", "bob", "BOB", "cy"},
	queryKey:        {"a@example.com", "A@Example.com", "b@example.com"},
	cookieKey:       {"s1", "S1"},
	model.HashedKey: {"sk-1", "sk-2"},
	model.HostKey:   {"example.com", "Example.com:8443", "api.example.com", "api.example.com:1"},
	// Several spellings of one IPv4 address, and two addresses of one IPv6 network.
	model.AddressKey: {"10.1.2.3", "203.0.113.7", "203.0.113.7:50001", "::ffff:203.0.113.7", "2001:db8::1", "2001:db8::2", "2001:db8:1::1"},
}

// callerRates are the rates that callers send for a limit with sized_by: caller.
var callerRates = []model.Rate{perMinute(2), perMinute(30), perMinute(30), fivePer15m, threePer7m}

// newCallers returns the few callers of a history. With more, requests would rarely share a bucket.
func (g *generator) newCallers() (callers []model.Keys) {
	for range 4 {
		keys := model.Keys{}
		for _, name := range sortedKeys(keyValues) {
			keys[name] = pick(g, keyValues[name]...)
		}
		callers = append(callers, keys)
	}
	return callers
}

func (g *generator) caller() model.Keys { return g.callers[min(g.IntN(4), g.IntN(4))] }

func (g *generator) amount() int64 { return pick[int64](g, 0, 1, 1, 1, 2, 2, 2, 3, 3, 4, 6, 9, 15, 25) }

// callFor returns a valid call of a limit or group whose limits satisfy accept. It reports false if
// there is none.
func (w *world) callFor(g *generator, accept func(target string, limits []model.Limit) bool) (c call, ok bool) {
	// Choosing from the original names keeps a step's target when the config shrinks.
	targets := slices.Concat(groupNames, groupNames)
	for _, l := range g.config.Limits {
		targets = append(targets, l.Name, l.Name+misspelled)
	}
	g.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	for _, target := range targets {
		if limits := w.model.Config.Resolve(target); limits != nil && accept(target, limits) {
			return g.newCall(target, limits), true
		}
	}
	return c, false
}

func anyTarget(string, []model.Limit) bool { return true }

func takable(_ string, limits []model.Limit) bool {
	return !slices.ContainsFunc(limits, func(l model.Limit) bool { return l.InFlight && !l.Shadow })
}

func takableLimit(target string, limits []model.Limit) bool {
	return limits[0].Name == target && takable(target, limits)
}

// newCall draws the same random numbers whatever the limits are, so that shrinking the config
// changes as little as possible.
func (g *generator) newCall(target string, limits []model.Limit) call {
	caller, positional, hasCost, hasSize := g.caller(), g.percent(50), g.percent(60), g.percent(70)
	amounts := map[string]int64{model.Cost: max(1, g.amount())}
	for _, name := range amountNames {
		amounts[name] = g.amount()
	}
	size := model.Size{Capacity: g.capacity(), Rate: pick(g, callerRates...)}

	c := call{Request: model.Request{Target: target, Keys: model.Keys{}, Amounts: map[string]int64{}}, limits: limits}
	if hasCost {
		c.Amounts[model.Cost] = amounts[model.Cost]
	}
	for _, l := range limits {
		for _, name := range l.Key {
			c.Keys[name] = caller[name]
		}
		if l.Counts != "" {
			c.Amounts[l.Counts] = amounts[l.Counts]
		}
		if l.Sized && hasSize {
			size = model.Size{Capacity: min(size.Capacity, l.Capacity), Rate: min(size.Rate, l.Rate)}
			c.Size = &size
		}
	}
	if len(c.Keys) == 0 || positional && (len(c.Keys) == 1 || len(limits) == 1) {
		c.makePositional()
	}
	return c
}

// makePositional joins the keys with |.
func (c *call) makePositional() {
	var values []string
	for _, name := range keyNames(c.limits) {
		if c.Keys[name] != "" {
			values = append(values, c.Keys[name])
		}
	}
	if c.key = strings.Join(values, "|"); c.key == "" {
		c.key = "anybody" // a global limit ignores it
	}
}

// addMistake sometimes leaves out an amount or a part of a key, or asks for too large a size.
func (g *generator) addMistake(c *call) {
	switch n := g.IntN(100); {
	case n < 12:
		delete(c.Amounts, pick(g, amountNames...))
	case n < 17 && c.Size != nil:
		c.Size = pick(g, &model.Size{Capacity: 1000, Rate: c.Size.Rate}, &model.Size{Capacity: c.Size.Capacity, Rate: perMinute(600)})
	case n < 40 && c.key == "":
		c.dropShadowKey()
	case n >= 97 && len(c.limits) == 1 && len(c.Keys) == 2:
		delete(c.Keys, c.limits[0].Key[1])
		c.makePositional()
	}
}

// dropShadowKey removes a key that only limits in shadow mode count by, unless it is the last one.
func (c *call) dropShadowKey() {
	needed := keyNames(slices.DeleteFunc(slices.Clone(c.limits), func(l model.Limit) bool { return l.Shadow }))
	for _, name := range keyNames(c.limits) {
		if len(needed) > 0 && !slices.Contains(needed, name) && name != model.AddressKey { // a proxy always has an address
			delete(c.Keys, name)
			return
		}
	}
}

// onlyCost reduces a call to what a front end without amounts and sizes can express.
func (c *call) onlyCost() {
	c.Amounts, c.Size = map[string]int64{model.Cost: max(1, c.Amounts[model.Cost])}, nil
	c.makePositional()
}

// namedKeys returns the keys, or nil if the call has a positional key.
func (c call) namedKeys() map[string]string {
	if c.key != "" {
		return nil
	}
	return c.Keys
}

// namedAmounts returns the amounts without the cost.
func (c call) namedAmounts() map[string]int64 {
	amounts := maps.Clone(c.Amounts)
	delete(amounts, model.Cost)
	return amounts
}

// size returns the caller's size, or zero values.
func (c call) size() (capacity int64, refillRate string) {
	if c.Size == nil {
		return 0, ""
	}
	return c.Size.Capacity, rateText(*c.Size)
}

// numbers returns the amounts and the size as NAME=VALUE.
func (c call) numbers() []string {
	words := pairs(c.Amounts)
	if c.Size != nil {
		words = append(words, fmt.Sprint("capacity=", c.Size.Capacity), "refill_rate="+rateText(*c.Size))
	}
	return words
}

// params returns the call's named keys, amounts and size as NAME=VALUE.
func (c call) params() []string { return append(pairs(c.namedKeys()), c.numbers()...) }

// words returns the call as the arguments of a Redis command.
func (c call) words() []string {
	return append(strings.Fields(c.Target+" "+c.key), c.params()...)
}

func (c call) String() string { return strings.Join(c.words(), " ") }

func pairs[V any](m map[string]V) (words []string) {
	for _, name := range sortedKeys(m) {
		words = append(words, fmt.Sprint(name, "=", m[name]))
	}
	return words
}

// keyNames returns the names of all keys that the limits count by.
func keyNames(limits []model.Limit) (names []string) {
	for _, l := range limits {
		for _, name := range l.Key {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}
