package model_test

import (
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/testnet/seeds"
)

// leastReachedSliding is how often the default histories with sliding windows must reach each feature.
var leastReachedSliding = map[model.Feature]int{
	model.SlidingAllowed:         500,
	model.SlidingDenied:          200,
	model.SlidingDeniedInGroup:   30,
	model.SlidingDeniedInShadow:  10,
	model.SlidingDeniedStrictly:  10,
	model.SlidingDeniedByAccount: 10,
	model.SlidingLocked:          10,
	model.SlidingDebt:            30,
	model.SlidingRefundedOlder:   20,
	model.SlidingRefundedLate:    5,
	model.SlidingCredited:        10,
	model.SlidingReset:           20,
	model.SlidingEdited:          10,
	model.SlidingStopped:         50,
	model.SlidingRestored:        10,
}

// TestSlidingWindowsMatchModel plays histories in which most limits are sliding windows.
func TestSlidingWindowsMatchModel(t *testing.T) {
	seeds.SkipSlow(t)
	const onOneNode, onThreeNodes = 30, 4
	all := &summary{Tally: model.NewTally()}
	t.Run("nodes=1", func(t *testing.T) { checkModel(t, newSlidingHistory, 1, onOneNode, all) })
	t.Run("nodes=3", func(t *testing.T) { checkModel(t, newSlidingHistory, 3, onThreeNodes, all) })
	t.Logf("decisions with an unsure verdict: %v\nusage checks that ignore the amount: %v", all.verdicts, all.amounts)
	for _, f := range slices.Sorted(maps.Keys(leastReachedSliding)) {
		t.Logf("%s: %d", f, all.Reached[f])
	}
	if all.histories == onOneNode+onThreeNodes && os.Getenv("OPENCLAW_MODEL_SEEDS") == "" {
		all.check(t, leastReachedSliding)
	}
}

// slidingOperations are added to the usual operations.
var slidingOperations = []weightedOperation{
	{6, exhaust},
	{4, takeAroundWindowEnd},
	{3, refundAfterMoreTakes},
	{4, settle},
}

func newSlidingHistory(seed uint64, nodes int) history {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(nodes))), nodes: nodes, sliding: true}
	g.config, g.callers = g.newConfig(), g.newCallers()
	h := history{nodes: nodes, generator: *g, config: g.config, start: time.Date(2027, 1, 31, 23, 59, g.IntN(50), 0, time.UTC)}
	weighted := byWeight(slices.Concat(operations, slidingOperations))
	for range stepsPerHistory {
		h.steps = append(h.steps, step{pick(g, weighted...), g.IntN(nodes), g.Uint64()})
	}
	h.steps = append(h.steps, step{settleOlderTake, g.IntN(nodes), g.Uint64()})
	h.endWith(settleWhileSuspended, g)
	return h
}

// slidingWindow returns the length of a sliding window. Most are short enough for takes to leave
// them during a history.
func (g *generator) slidingWindow() time.Duration {
	const s, day = time.Second, 24 * time.Hour
	return pick(g, s, 3*s, 3*s, 10*s, 10*s, 10*s, 45*s, time.Minute, 7*time.Minute, time.Hour, day, 7*day)
}

// slidingYAML returns the settings that make a limit a sliding window, or "".
func slidingYAML(window time.Duration) string {
	name, ok := map[time.Duration]string{time.Second: "second", time.Hour: "hour", 24 * time.Hour: "day", 7 * 24 * time.Hour: "week"}[window]
	if !ok {
		name = durationText(window)
	}
	return when(window > 0, ", window: "+name+", sliding: true")
}

// takeAroundWindowEnd exhausts a short sliding window. It tries again just before those takes may
// leave, and just after they must have left.
func takeAroundWindowEnd(w *world, g *generator) {
	c, ok := w.callFor(g, func(_ string, limits []model.Limit) bool {
		return takable("", limits) && limits[0].Sliding > 0 && limits[0].Sliding <= 10*time.Second
	})
	if !ok {
		return
	}
	window, start := c.limits[0].Sliding, time.Now()
	w.exhaust(c)
	for _, after := range []time.Duration{window - time.Millisecond, window + window/32 + time.Millisecond} {
		d := max(0, time.Until(start.Add(after)))
		w.logf("wait %v", d)
		w.sleep(d)
		w.betweenOperations()
		w.decide(w.httpTake(c), c.Request)
	}
}

// refundAfterMoreTakes makes a take with an idempotency key from sliding windows, and refunds it
// after other operations.
func refundAfterMoreTakes(w *world, g *generator) {
	c, ok := w.callFor(g, func(_ string, limits []model.Limit) bool {
		return !slices.ContainsFunc(limits, func(l model.Limit) bool { return l.Sliding == 0 })
	})
	if !ok {
		return
	}
	k := w.takeWithKey(c)
	if k == nil {
		return
	}
	takeAgain := func(w *world, _ *generator) { w.decide(w.httpTake(c), c.Request) }
	for _, op := range []operation{wait, pick(g, nothing, nothing, reset, credit, restartNode), takeAgain, pick(g, nothing, wait)} {
		op(w, g)
		w.betweenOperations()
	}
	w.refund(k)
}

// settleOlderTake settles a reservation after a later take. The usage shows which of the two got
// the refund once the older one has left the window.
func settleOlderTake(w *world, g *generator) {
	const window = 10 * time.Second
	s := w.newScenario(g, model.Limit{Sliding: window, Strict: g.nodes == 1 && g.percent(30)}, "")
	id := s.hold(2)
	s.pause(pick(g, window/2, window/2, window+time.Second))
	s.take(3)
	s.refund(id)
	s.pause(window/2 + time.Second)
	s.take(3, 2)
	w.audit()
}

// Random histories have found a fault in each of these sequences, but rarely produce them.
func TestRareSlidingSequencesMatchModel(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes  int
		shadow bool
		play   func(s scenario)
	}{
		"a restore keeps a later credit": {nodes: 1, play: func(s scenario) {
			s.take(5)
			b := s.backUp()
			s.credit(s.call(2), 0)
			s.restore(s.g, b)
		}},
		"a charge makes no debt in shadow mode": {nodes: 1, shadow: true, play: func(s scenario) {
			s.take(5)
			s.pause(20 * time.Second)
			s.decodeOK(s.send("POST", s.call(3).url("charge"), ""), new(any))
			s.model.Charge(s.call(3).Request)
		}},
		"the wait covers two takes from one bucket": {nodes: 1, play: func(s scenario) {
			s.take(2)
			s.atomicBatch([]call{s.call(2), s.call(2)})
		}},
		"simultaneous credits do not pay for later takes": {nodes: 3, play: func(s scenario) {
			s.take(2)
			s.credit(s.call(2), 0, 1, 2)
			s.settleDown()
			s.take(4)
			s.pause(5 * time.Second)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			h := newSlidingHistory(1, tc.nodes)
			h.config = model.Config{Limits: []model.Limit{{Name: "a", Key: []string{"org"}, Size: model.Size{Capacity: 5}, Sliding: time.Minute, Shadow: tc.shadow}}}
			h.steps = []step{{run: func(w *world, g *generator) { tc.play(scenario{w, g, "a", "a"}) }}}
			if _, report := h.play(t); report != "" {
				t.Error(report)
			}
		})
	}
}

func TestEditByRestartKeepsSlidingDebt(t *testing.T) {
	h := newSlidingHistory(1, 1)
	h.config = model.Config{
		Limits: []model.Limit{{Name: "a", Key: []string{"org"}, Size: model.Size{Capacity: 8}, Sliding: time.Minute}},
		Plans:  map[string]map[string]model.Size{"free": {"a": {Capacity: 3}}},
	}
	h.steps = []step{{run: func(w *world, g *generator) {
		s, cfg := scenario{w, g, "a", "a"}, h.config.Clone()
		w.decodeOK(w.send("POST", s.call(25).url("charge"), ""), new(any))
		w.model.Charge(s.call(25).Request)
		cfg.Plans["free"]["a"] = model.Size{Capacity: 2} // the customer does not have this plan
		w.stopAll()
		w.check(w.cluster.configure(configFile(cfg, 2)))
		w.model.Reload(cfg)
		w.startAllAfter(0)
		s.take(1)
	}}}
	if _, report := h.play(t); report != "" {
		t.Error(report)
	}
}
