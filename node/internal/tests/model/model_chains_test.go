package model_test

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/testnet/seeds"
)

// TestChainsMatchModel plays histories whose config has a spending chain. Most settings are invalid
// in a chain, so these histories have their own generator.
func TestChainsMatchModel(t *testing.T) {
	seeds.SkipSlow(t)
	const onOneNode, onThreeNodes = 30, 4
	all := &summary{Tally: model.NewTally()}
	t.Run("nodes=1", func(t *testing.T) { checkModel(t, newChainHistory, 1, onOneNode, all) })
	t.Run("nodes=3", func(t *testing.T) { checkModel(t, newChainHistory, 3, onThreeNodes, all) })
	for _, f := range []model.Feature{model.ChainSplit, model.ChainSettledOnward, model.ChainSettledLate, model.RefundedLate, model.ResetKeepsEstimate} {
		t.Logf("%s: %d", f, all.Reached[f])
		if all.Reached[f] < 3 && all.histories == onOneNode+onThreeNodes && os.Getenv("OPENCLAW_MODEL_SEEDS") == "" {
			t.Errorf("too rare: %s", f)
		}
	}
}

var chainOperations = []weightedOperation{
	{5, takeThrough((*world).httpTake, nil)},
	{3, takeThrough((*world).httpCheck, forProxy)},
	{2, takeThrough((*world).redisTake, nil)},
	{2, takeThrough((*world).redisDecide, nil)},
	{2, takeThrough((*world).nodeDecide, forGo)},
	{1, takeThrough((*world).clientMiddleware, forClient)},
	{2, takeBatch},
	{2, takeEnvoy},
	{8, takeWithKey},
	{2, repeatTake},
	{4, refundTake},
	{1, refundWithoutKey},
	{1, refundAfterReset},
	{16, reserve},
	{7, settle},
	{4, renew},
	{3, charge},
	{2, credit},
	{2, reset},
	{10, resetWithKey},
	{6, topUp},
	{1, revoke},
	{4, changeAccount},
	{2, clearAccount},
	{1, readUsage},
	{6, func(w *world, _ *generator) { w.audit() }},
	{2, wait},
	{2, crossMinute},
	{1, restartNode},
}

func newChainHistory(seed uint64, nodes int) history {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(nodes))), nodes: nodes}
	g.config, g.callers = g.newChainConfig(), g.newCallers()
	g.callers[1] = g.callers[0]
	endOfMonth := time.Date(2027, 2, 1, 0, 0, 0, 0, time.UTC)
	h := history{nodes: nodes, generator: *g, config: g.config, start: endOfMonth.Add(-time.Duration(10+g.IntN(80)) * time.Second)}
	weighted := byWeight(chainOperations)
	for range stepsPerHistory {
		h.steps = append(h.steps, step{pick(g, weighted...), g.IntN(nodes), g.Uint64()})
	}
	return h
}

// newChainConfig returns a chain of two to four quotas, and another limit that shares a group with it.
func (g *generator) newChainConfig() model.Config {
	c := model.Config{Groups: map[string][]string{"api": {"a", "e"}, "chat": {"a"}}, Plans: map[string]map[string]model.Size{}}
	names := []string{"a", "b", "c", "d"}[:2+g.IntN(3)]
	key, counts := g.key(), pick(g, "", "tokens", "tokens")
	for i, name := range names {
		l := model.Limit{Name: name, Key: key, Counts: counts, Size: model.Size{Capacity: g.anyCapacity()}, Window: g.quotaWindow()}
		if i+1 < len(names) {
			l.Then = names[i+1]
		} else if g.percent(40) {
			l.Capacity, l.Window = 0, "lifetime"
		}
		l.Strict = g.percent(25) && g.nodes == 1
		for _, s := range settings {
			valid := s.name == "warn_at" || s.name == "starts" || i == 0 && slices.Contains([]string{"exempt", "when", "unless"}, s.name)
			if valid && s.appliesTo(l) && g.percent(s.percent) {
				s.set(g, &l)
			}
		}
		c.Limits = append(c.Limits, l)
	}
	other := model.Limit{Name: "e", Key: []string{"org"}, Counts: pick(g, "", "usd"), Size: model.Size{Capacity: 20}, Window: g.quotaWindow()}
	if g.percent(30) {
		other.Window, other.Rate = "", g.rate()
	}
	c.Limits = append(c.Limits, other)
	for _, name := range planNames {
		c.Plans[name] = g.plan(c)
	}
	return c
}

// The exemption of a chain's first quota covers the later ones, also for a blocked address. Random
// histories rarely combine these.
func TestChargeOfExemptBlockedAddressMatchesModel(t *testing.T) {
	for _, strict := range []bool{false, true} {
		chargeExemptBlockedAddress(t, strict)
	}
}

func chargeExemptBlockedAddress(t *testing.T, strict bool) {
	h := newChainHistory(1, 1)
	key, address := []string{model.AddressKey}, model.Customer{Name: model.AddressKey, Value: "10.1.2.3"}
	h.config = model.Config{Limits: []model.Limit{
		{Name: "a", Key: key, Window: "day", Exempt: []string{"10.0.0.0/8"}, Then: "b"},
		{Name: "b", Key: key, Window: "day", Strict: strict},
	}}
	h.steps = []step{{run: func(w *world, _ *generator) {
		w.change(address, model.Change{Blocked: new(true)})
		w.decodeOK(w.send("POST", "/v1/charge/a/"+address.Value+"?cost=4", ""), new(any))
		_, err := w.node().Charge("a", address.Value, 2)
		w.check(err)
		w.model.Lookup(h.config.Limits[1], model.Keys{address.Name: address.Value}) // adds b's bucket to the model, so the final audit checks it is unused
	}}}
	if _, report := h.play(t); report != "" {
		t.Error(report)
	}
}

// follows reports whether a quota is spent after another one.
func follows(c model.Config, quota string) bool {
	return slices.ContainsFunc(c.Limits, func(l model.Limit) bool { return l.Then == quota })
}
