package model_test

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// misspelled is the suffix that a renaming edit adds to the name of a limit, or removes from it.
const misspelled = "x"

// editLimit changes any one setting of a limit, or its name.
func (g *generator) editLimit(c *model.Config, l *model.Limit) {
	switch n := g.IntN(20); {
	case n < 3:
		l.Capacity = g.anyCapacity()
	case n < 6 && l.Rate > 0:
		l.Rate = g.rate()
	case n < 6 && l.Window != "":
		l.Window = g.quotaWindow()
	case n < 6 && l.Sliding > 0:
		l.Sliding = g.slidingWindow()
	case n < 8:
		g.setKind(l)
	case n == 12: // lift the limit with the shortest definition, which has only capacity: unlimited
		l.Size, l.Window, l.Sliding, l.InFlight = model.Size{Capacity: model.Unlimited}, "lifetime", 0, false
	case n < 10:
		l.Key = g.key()
	case n == 10 && len(c.Limits) > 1:
		removeLimit(c, l.Name)
	case n < 12:
		renameLimit(c, l)
	default:
		s := pick(g, settings...)
		for !s.appliesTo(*l) {
			s = pick(g, settings...)
		}
		if s.yaml(*l) != "" && g.percent(60) {
			s.clear(l)
		} else {
			s.set(g, l)
		}
	}
}

// editConfig returns a valid config that differs from c in one limit, group or plan, or not at all.
func (g *generator) editConfig(c model.Config) model.Config {
	c = c.Clone()
	switch n, l := g.IntN(20), g.pickLimit(c); {
	case n < 2:
		c.Groups[pick(g, groupNames...)] = g.members(c)
	case n < 4:
		c.Plans[pick(g, planNames...)] = g.plan(c)
	case n == 4 && g.percent(50):
		delete(c.Groups, pick(g, groupNames...))
	case n == 4:
		delete(c.Plans, pick(g, planNames...))
	case l != nil:
		g.editLimit(&c, l)
	}
	dropInapplicable(&c)
	return c
}

// pickLimit returns a limit of c, or nil. Choosing from the original names keeps a step's limit
// when the config shrinks.
func (g *generator) pickLimit(c model.Config) *model.Limit {
	name := pick(g, g.config.Limits...).Name
	return cmp.Or(c.Limit(name), c.Limit(name+misspelled))
}

func renameLimit(c *model.Config, l *model.Limit) {
	old := l.Name
	if l.Name = strings.TrimSuffix(old, misspelled); l.Name == old {
		l.Name += misspelled
	}
	for group, members := range c.Groups {
		if i := slices.Index(members, old); i >= 0 {
			c.Groups[group] = slices.Replace(slices.Clone(members), i, i+1, l.Name)
		}
	}
	for _, sizes := range c.Plans {
		if size, ok := sizes[old]; ok {
			sizes[l.Name] = size
			delete(sizes, old)
		}
	}
}

// dropInapplicable removes the settings and the sizes in plans that an edited limit cannot have.
func dropInapplicable(c *model.Config) {
	for i := range c.Limits {
		l := &c.Limits[i]
		for _, s := range settings {
			if !s.appliesTo(*l) {
				s.clear(l)
			}
		}
		for _, sizes := range c.Plans {
			if size, ok := sizes[l.Name]; ok && l.Rate == 0 {
				sizes[l.Name] = model.Size{Capacity: size.Capacity}
			}
			if len(l.Key) == 0 || l.Sized {
				delete(sizes, l.Name)
			}
		}
	}
	dropInvalidBans(c)
}

func edit(w *world, g *generator) {
	if cfg := g.editConfig(w.model.Config); configYAML(cfg) != configYAML(w.model.Config) {
		w.earlier = append(w.earlier, w.model.Config)
		w.deliver(g, cfg)
	}
}

// revert undoes the latest edit that has not been reverted.
func revert(w *world, g *generator) {
	if last := len(w.earlier) - 1; last >= 0 {
		cfg := w.earlier[last]
		w.earlier = w.earlier[:last]
		w.deliver(g, cfg)
	}
}

// editForAWhile edits a limit that is in use, lets something happen, and reverts the edit. Random
// steps rarely achieve that.
func editForAWhile(w *world, g *generator) {
	before, cfg := w.model.Config, w.model.Config.Clone()
	l := g.pickLimit(cfg)
	if l == nil {
		return
	}
	name := l.Name
	use := func(w *world, g *generator) { w.use(g, name) }
	g.editLimit(&cfg, l)
	dropInapplicable(&cfg)
	for _, op := range []operation{
		use,
		pick(g, nothing, nothing, nothing, idle),
		func(w *world, g *generator) { w.deliver(g, cfg) },
		pick(g, nothing, use, use),
		pick(g, nothing, wait, settle, restartNode, restartNode, restartCluster, idle, crossMinute, eraseCustomer),
		func(w *world, g *generator) { w.deliver(g, before) },
		pick(g, nothing, restartNode),
	} {
		op(w, g)
		w.betweenOperations()
	}
	w.audit()
}

func nothing(*world, *generator) {}

// use gives one caller usage of a limit, and sometimes a top-up, a lockout or a reservation.
func (w *world) use(g *generator, limit string) {
	limits := w.model.Config.Resolve(limit)
	if limits == nil || limits[0].InFlight {
		return
	}
	c := g.newCall(limit, limits)
	id := model.GrantID{Bucket: w.model.Lookup(limits[0], c.Keys).BucketID}
	if isQuota(limit, limits) && g.percent(40) && !w.model.RejectsTopUp(id.Bucket) {
		var got api.ToppedUp
		w.decodeOK(w.sendTopUp(w.callOf(w.model.Bucket(id.Bucket)), "", 5), &got)
		id.ID = got.ID
		w.model.TopUp(id, 5)
		w.settleDown()
	}
	w.decodeOK(w.send("POST", c.url("charge"), ""), new(any))
	w.model.Charge(c.Request)
	if c.Reserve = g.percent(30); c.Reserve {
		w.reserve(g, c)
	} else {
		w.decide(w.httpTake(c), c.Request)
	}
}

// idle stops all nodes for less or more than the 30 days for which edits keep data.
func idle(w *world, g *generator) {
	w.expectNoChange(func() {
		w.stopAll()
		w.startAllAfter(pick[time.Duration](g, 12, 29, 33, 70) * 24 * time.Hour)
	})
}

// deliver gives the nodes a config: by a reload, or in the file with which one or all of them restart.
func (w *world) deliver(g *generator, cfg model.Config) {
	if configYAML(cfg) == configYAML(w.model.Config) {
		return
	}
	changesKind := slices.ContainsFunc(cfg.Limits, func(l model.Limit) bool {
		was := w.model.Config.Limit(l.Name)
		return was != nil && was.InFlight != l.InFlight
	})
	if changesKind { // nodes infer the kind of a stored reservation's limit from the second in which it was made
		w.sleep(time.Second)
		w.settleDown()
	}
	before, change := w.model.Clone(), describeEdit(w.model.Config, cfg)
	w.version++
	file := configFile(cfg, w.version)
	removesPlan := slices.ContainsFunc(sortedKeys(w.model.Config.Plans), func(plan string) bool { _, ok := cfg.Plans[plan]; return !ok })
	switch n := g.IntN(10); {
	case n < 8 || removesPlan: // a start would keep a plan that has customers, and Replace does not
		w.logf("reload all nodes with %s", change)
		w.check(w.cluster.configure(file))
		w.model.Reload(cfg)
	case n == 8 && len(w.cluster.members) > 1:
		w.restartOneWith(change, file, cfg)
	default:
		w.stopAll()
		w.logf("edit all files to have %s", change)
		w.check(w.cluster.configure(file))
		down := pick(g, 0, 0, time.Minute, 5*24*time.Hour)
		w.model.ReloadAfter(cfg, down)
		w.startAllAfter(down)
		w.model.MayHaveKeptRates(before, model.Downtime)
	}
	if cfg.HasStrict() || changesKind { // the first strict limit needs an election
		w.sleep(time.Second)
	}
	if cfg.HasStrict() && w.node().Cluster().StrictUnavailable != "" { // in its first 2 s, a new node waits for others to find it
		w.sleep(time.Second)
	}
	w.sleep(100 * time.Millisecond) // let nodes apply the reservations that ended while their limit was missing
}

// restartOneWith starts the current node with an edited file. Its peers learn the limits from it,
// at a moment that the model does not know.
func (w *world) restartOneWith(change, file string, cfg model.Config) {
	w.awayFromEnds(w.model.Config, cfg)
	w.compareCounts()
	w.logf("restart with %s", change)
	w.check(w.node().stop())
	w.check(w.cluster.parse(file))
	w.sleep(0)
	before := w.model.Clone()
	w.model.Reload(cfg)
	w.startAgain()
	w.model.MayHaveKeptRates(before, model.EditSpread)
	w.model.MayHaveKeptWindows(before)
	w.check(w.cluster.configure(file))
}

// awayFromEnds waits until no quota's window and no reservation ends during the next seconds.
func (w *world) awayFromEnds(configs ...model.Config) {
	const restart = 5 * time.Second
	resets := func(l model.Limit) bool { return !l.Carries() && l.ResetsBetween(time.Now(), time.Now().Add(restart)) }
	for slices.ContainsFunc(configs, func(c model.Config) bool { return slices.ContainsFunc(c.Limits, resets) }) || w.expiresWithin(restart) {
		w.sleep(time.Second)
		w.settleDown()
	}
}

// expiresWithin reports whether a reservation may expire during the next d.
func (w *world) expiresWithin(d time.Duration) bool {
	return slices.ContainsFunc(w.model.Reservations, func(r model.Reservation) bool { return !r.Expired && time.Until(r.ExpiresFrom) < d })
}

// describeEdit returns the config lines that an edit has added, or else those that it has removed.
func describeEdit(before, after model.Config) string {
	lines := func(c model.Config) []string {
		return strings.Split(strings.ReplaceAll(configYAML(c), "  - ", ""), "\n")
	}
	only := func(a, b model.Config) string {
		others := lines(b)
		return strings.Join(slices.DeleteFunc(lines(a), func(line string) bool { return slices.Contains(others, line) }), " ")
	}
	if len(after.Limits) < len(before.Limits) {
		return "no " + only(before, after)
	}
	return cmp.Or(only(after, before), "no "+only(before, after))
}
