package model_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/request/observed"
	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/testnet/seeds"
)

// leastReachedBans is how often the default histories with bans must reach each feature.
var leastReachedBans = map[model.Feature]int{
	model.BanCountsAllowed:      20,
	model.BanCountsDenial:       20,
	model.BanCountsStatus:       20,
	model.BanCountsCharge:       20,
	model.BanCapsCharge:         10,
	model.BanByTokenBucket:      20,
	model.BanByQuota:            20,
	model.BanBySlidingWindow:    20,
	model.BanInShadow:           5,
	model.BanByAccount:          3,
	model.BanDeniesReservation:  3,
	model.BanLocked:             20,
	model.BanLocksBesideDenial:  3,
	model.BanIgnoresWhileEmpty:  20,
	model.BanIgnoresWhileLocked: 3,
	model.BanLacksAttribute:     5,
	model.BanSparesExempt:       3,
	model.BanSparesProxy:        3,
	model.BanSkippedByCharge:    5,
	model.BanSkippedByCredit:    5,
	model.BanSkippedByRefund:    3,
	model.BanReset:              10,
	model.BanAdded:              3,
	model.BanRemoved:            3,
}

// TestBansMatchModel plays histories in which about half of the limits have count_when.
func TestBansMatchModel(t *testing.T) {
	seeds.SkipSlow(t)
	const onOneNode, onThreeNodes = 24, 3
	all := &summary{Tally: model.NewTally()}
	t.Run("nodes=1", func(t *testing.T) { checkModel(t, newBanHistory, 1, onOneNode, all) })
	t.Run("nodes=3", func(t *testing.T) { checkModel(t, newBanHistory, 3, onThreeNodes, all) })
	t.Logf("decisions with an unsure verdict: %v\nusage checks that ignore the amount: %v", all.verdicts, all.amounts)
	for _, f := range slices.Sorted(maps.Keys(leastReachedBans)) {
		t.Logf("%s: %d", f, all.Reached[f])
	}
	if all.histories == onOneNode+onThreeNodes && os.Getenv("OPENCLAW_MODEL_SEEDS") == "" {
		all.check(t, leastReachedBans)
	}
}

// banOperations are added to the usual operations.
var banOperations = []weightedOperation{
	{25, misbehave},
	{8, observe},
	{8, editBan},
	{5, takeAndRefund},
	{4, chargeDuringLockout},
	{6, exhaust},
	{5, charge},
	{5, credit},
	{3, reset},
}

func newBanHistory(seed uint64, nodes int) history {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(nodes))), nodes: nodes}
	g.config, g.callers = g.newConfig(), g.newCallers()
	g.callers[2][model.AddressKey] = "127.0.0.1" // a trusted proxy
	for _, name := range []string{"p", "q", "r"} {
		g.addBan(&g.config, name)
	}
	h := history{nodes: nodes, generator: *g, config: g.config, start: time.Date(2027, 1, 31, 23, 59, g.IntN(50), 0, time.UTC)}
	weighted := byWeight(slices.Concat(banOperations, operations))
	for range stepsPerHistory {
		h.steps = append(h.steps, step{pick(g, weighted...), g.IntN(nodes), g.Uint64()})
	}
	return h
}

// addBan adds a small ban to the config, to one of its groups and to one of its plans.
func (g *generator) addBan(c *model.Config, name string) {
	l := model.Limit{Name: name, Size: model.Size{Capacity: 1 + g.Int64N(4)}, Key: pick(g, g.key(), []string{model.AddressKey})}
	switch g.IntN(3) {
	case 0:
		l.Rate = g.rate()
	case 1:
		l.Window = pick(g, g.quotaWindow(), g.quotaWindow(), "10s")
	default:
		l.Sliding = g.slidingWindow()
	}
	percents := map[string]int{"lockout": 60, "exempt": 40, "shadow": 15, "warn_at": 20, "when": 10, "unless": 15, "on_partition": 15}
	for _, s := range settings {
		if s.appliesTo(l) && g.percent(percents[s.name]) {
			s.set(g, &l)
		}
	}
	if len(l.Key) > 0 {
		c.Plans[pick(g, planNames...)][name] = model.Size{Capacity: g.anyCapacity()}
	}
	group := pick(g, groupNames...)
	c.Limits, c.Groups[group] = append(c.Limits, l), append(c.Groups[group], name)
	c.Limit(name).CountWhen = g.countWhen(*c, name)
}

func (g *generator) countWhen(c model.Config, name string) *model.CountWhen {
	count, others := new(model.CountWhen), deniersOf(c, name)
	switch n := g.IntN(3); {
	case n == 0 && others != nil:
		count.DeniedBy = others[g.IntN(len(others)):]
	case n == 1:
		count.Statuses = pick(g, []string{"404"}, []string{"4xx"}, []string{"401", "5xx"})
	}
	if len(count.DeniedBy)+len(count.Statuses) == 0 || g.percent(30) {
		count.Conditions = g.conditions(limitedPaths)[:1]
	}
	return count
}

// deniersOf returns the limits that the denied_by of a limit may name.
func deniersOf(c model.Config, name string) (names []string) {
	for _, l := range c.Limits {
		hasBoth := func(members []string) bool { return slices.Contains(members, name) && slices.Contains(members, l.Name) }
		if !l.IsBan() && l.Name != name && slices.ContainsFunc(slices.Collect(maps.Values(c.Groups)), hasBoth) {
			names = append(names, l.Name)
		}
	}
	return names
}

// dropInvalidBans removes count_when where an edit has made it invalid. It also does so beside
// max_buckets, which the model does not cover for bans.
func dropInvalidBans(c *model.Config) {
	for i, l := range c.Limits {
		if !l.IsBan() {
			continue
		}
		isMeasured := l.InFlight || l.Sized || l.Counts != ""
		isStray := func(name string) bool { return !slices.Contains(deniersOf(*c, l.Name), name) }
		hasBadSize := l.Capacity == 0 || l.MaxBuckets > 0
		if isMeasured || hasBadSize || l.Strict || slices.ContainsFunc(l.CountWhen.DeniedBy, isStray) {
			c.Limits[i].CountWhen = nil
		}
	}
}

func countWhenYAML(c *model.CountWhen) string {
	if c == nil {
		return ""
	}
	condition := strings.TrimSuffix(strings.TrimPrefix(conditionsYAML(c.Conditions), "{"), "}")
	outcome := when(c.DeniedBy != nil, "denied_by: "+yamlList("%s", c.DeniedBy)) + when(c.Statuses != nil, "status: "+yamlList("%s", c.Statuses))
	return ", count_when: {" + condition + when(condition != "" && outcome != "", ", ") + outcome + "}"
}

// editBan adds count_when to a limit that is in use, changes it, or removes it.
func editBan(w *world, g *generator) {
	cfg := w.model.Config.Clone()
	l := g.pickLimit(cfg)
	if l == nil {
		return
	}
	w.use(g, l.Name)
	w.betweenOperations()
	if l.IsBan() && g.percent(50) {
		l.CountWhen = nil
	} else {
		l.CountWhen = g.countWhen(cfg, l.Name)
	}
	dropInvalidBans(&cfg)
	w.earlier = append(w.earlier, w.model.Config)
	w.deliver(g, cfg)
}

func hasBan(target string, limits []model.Limit) bool {
	return takable(target, limits) && slices.ContainsFunc(limits, model.Limit.IsBan)
}

// onlyBans reports whether the target is a group whose charges and credits are rejected, because
// they skip all of its limits.
func onlyBans(target string, limits []model.Limit) bool {
	return limits[0].Name != target && !slices.ContainsFunc(limits, func(l model.Limit) bool { return !l.IsBan() && !l.InFlight })
}

// proxiedCall returns a call of a target with a ban, as a proxy describes it. Mostly, it tries to
// match the condition of one of the bans.
func (w *world) proxiedCall(g *generator) (c call, ok bool) {
	original, ok := w.callFor(g, hasBan)
	if !ok {
		return c, false
	}
	target := pick(g, original.limits...)
	for range 8 {
		c = original
		c.Keys = maps.Clone(c.Keys)
		forProxy(g, &c)
		if !target.IsBan() || (model.Limit{When: target.CountWhen.Conditions}).AppliesTo(c.Attributes) {
			break
		}
	}
	return c, true
}

func (g *generator) status() int { return pick(g, 200, 401, 401, 404, 404, 404, 429, 499, 503) }

// misbehave repeats a request and reports its response, until well after a ban may have begun.
func misbehave(w *world, g *generator) {
	c, ok := w.proxiedCall(g)
	if !ok {
		return
	}
	status := g.status()
	for range pick(g, 2, 6, 10) {
		w.decide(w.httpCheck(c), c.Request)
		w.observe(c, status)
	}
}

func observe(w *world, g *generator) {
	if c, ok := w.proxiedCall(g); ok {
		w.observe(c, g.status())
	}
}

func (w *world) observe(c call, status int) {
	r := newRequest("POST", fmt.Sprint("/v1/observe/", c.Target, "?status=", status), "")
	r.Header = c.proxyHeaders()
	w.logf("POST %s with %v", r.URL.RequestURI(), r.Header)
	var got observed.Result
	w.decodeOK(w.serveAsOperator(r), &got)
	if least, most := w.model.Observe(c.Request, status); got.Counted < least || got.Counted > most {
		w.failf("%d buckets have counted the response, want %d to %d", got.Counted, least, most)
	}
}

func (w *world) chargeByName(c call, tokens int64) {
	c.Amounts = map[string]int64{model.Cost: tokens}
	w.decodeOK(w.send("POST", c.url("charge"), ""), new(any))
	w.model.Charge(c.Request)
	w.betweenOperations()
}

// chargeDuringLockout starts the lockout of a ban, and credits a token. A charge must not take that
// token.
func chargeDuringLockout(w *world, g *generator) {
	c, ok := w.callFor(g, func(target string, limits []model.Limit) bool {
		return limits[0].Name == target && limits[0].IsBan() && limits[0].Lockout > 0
	})
	if !ok {
		return
	}
	w.chargeByName(c, 25)
	w.decide(w.httpTake(c), c.Request)
	w.credit(c, w.at)
	w.chargeByName(c, 1)
	w.audit()
}

// takeAndRefund refunds a take from a group, after one of its bans has counted something.
func takeAndRefund(w *world, g *generator) {
	c, ok := w.callFor(g, func(target string, limits []model.Limit) bool {
		isEvicting := func(l model.Limit) bool { return l.MaxBuckets > 0 }
		return hasBan(target, limits) && len(limits) > 1 && !slices.ContainsFunc(limits, isEvicting)
	})
	if !ok {
		return
	}
	if k := w.takeWithKey(c); k != nil {
		ban := c.limits[slices.IndexFunc(c.limits, model.Limit.IsBan)]
		w.chargeByName(w.callOf(w.model.Lookup(ban, c.Keys)), 1)
		w.refund(k)
	}
}
