package node_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/internal/model"
)

// generator makes the random choices of one seed.
type generator struct {
	*rand.Rand
	config  model.Config // the initial one
	callers []model.Keys
}

func pick[T any](g *generator, options ...T) T { return options[g.IntN(len(options))] }

func (g *generator) percent(p int) bool { return g.IntN(100) < p }

func (g *generator) capacity() int64 { return pick[int64](g, 2, 3, 5, 8, 12, 20) }

// rate returns tokens per minute. model.Tolerance assumes at most 60.
func (g *generator) rate() int64 { return pick[int64](g, 2, 6, 12, 30, 60) }

var (
	amountNames = []string{"tokens", "usd"}
	groupNames  = []string{"api", "chat"}
	planNames   = []string{"free", "pro"}
)

// setting is an optional setting of a limit. To add one, extend model.Limit and add an entry to settings.
type setting struct {
	name    string
	percent int                                // of the limits to which it applies
	applies func(l model.Limit) bool           // nil: to all
	set     func(g *generator, l *model.Limit) // chooses a value
	clear   func(l *model.Limit)
	yaml    func(l model.Limit) string // "": not set
	fixed   bool                       // reloads do not change it
}

func hasBuckets(l model.Limit) bool { return !l.InFlight }

var settings = []setting{{
	name: "counts", percent: 35, applies: hasBuckets,
	set:   func(g *generator, l *model.Limit) { l.Counts = pick(g, amountNames...) },
	clear: func(l *model.Limit) { l.Counts = "" },
	yaml:  func(l model.Limit) string { return l.Counts },
}, {
	name: "sized_by", percent: 35, fixed: true, applies: func(l model.Limit) bool { return l.PerMinute > 0 },
	set:   func(_ *generator, l *model.Limit) { l.Sized = true },
	clear: func(l *model.Limit) { l.Sized = false },
	yaml:  func(l model.Limit) string { return when(l.Sized, "caller") },
}, {
	name: "exempt", percent: 50, applies: func(l model.Limit) bool { return !l.InFlight && slices.Contains(l.Key, model.AddressKey) },
	set: func(g *generator, l *model.Limit) {
		l.Exempt = []string{pick(g, "10.0.0.0/8", "203.0.113.0/24", "2001:db8::/48")}
	},
	clear: func(l *model.Limit) { l.Exempt = nil },
	yaml:  func(l model.Limit) string { return yamlList("%q", l.Exempt) },
}, {
	name: "shadow", percent: 15,
	set:   func(_ *generator, l *model.Limit) { l.Shadow = true },
	clear: func(l *model.Limit) { l.Shadow = false },
	yaml:  func(l model.Limit) string { return when(l.Shadow, "true") },
}, {
	name: "warn_at", percent: 40,
	set:   func(g *generator, l *model.Limit) { l.WarnAt = pick(g, []int64{50}, []int64{25, 80}) },
	clear: func(l *model.Limit) { l.WarnAt = nil },
	yaml:  func(l model.Limit) string { return yamlList("%d%%", l.WarnAt) },
}, {
	name: "max_buckets", percent: 20, fixed: true, applies: hasBuckets,
	set:   func(g *generator, l *model.Limit) { l.MaxBuckets = 1 + g.IntN(3) },
	clear: func(l *model.Limit) { l.MaxBuckets = 0 },
	yaml:  func(l model.Limit) string { return when(l.MaxBuckets > 0, fmt.Sprint(l.MaxBuckets)) },
}, {
	name: "on_partition", percent: 15,
	set:   func(g *generator, l *model.Limit) { l.OnPartition = pick(g, "share", "open") },
	clear: func(l *model.Limit) { l.OnPartition = "" },
	yaml:  func(l model.Limit) string { return l.OnPartition },
}, {
	name: "time_zone", percent: 30, fixed: true, applies: func(l model.Limit) bool { return slices.Contains([]string{"day", "week", "month"}, l.Window) },
	set: func(g *generator, l *model.Limit) {
		l.Zone, _ = time.LoadLocation(pick(g, "Europe/Berlin", "Asia/Tokyo"))
	},
	clear: func(l *model.Limit) { l.Zone = nil },
	yaml:  func(l model.Limit) string { return when(l.Zone != nil, l.Zone.String()) },
}}

func (s setting) appliesTo(l model.Limit) bool { return s.applies == nil || s.applies(l) }

func (g *generator) newConfig() model.Config {
	c := model.Config{Groups: map[string][]string{}, Plans: map[string]map[string]model.Size{}}
	for i := range 2 + g.IntN(4) {
		l := g.newLimit(string(rune('a' + i)))
		if l.Sized && c.Limit(throttleLimit) == nil {
			l.Name = throttleLimit
		}
		c.Limits = append(c.Limits, l)
	}
	for _, name := range groupNames {
		c.Groups[name] = g.members(c)
	}
	for _, name := range planNames {
		c.Plans[name] = g.plan(c)
	}
	return c
}

func (g *generator) newLimit(name string) model.Limit {
	const ip, hashed = model.AddressKey, model.HashedKey
	l := model.Limit{Name: name, Size: model.Size{Capacity: g.capacity()},
		Key: pick(g, [][]string{{"org"}, {"org"}, {"user"}, {hashed}, {ip}, {ip}, {"org", "user"}, {"org", hashed}, {ip, "user"}, nil}...)}
	switch n := g.IntN(100); {
	case n < 45:
		l.PerMinute = g.rate()
	case n < 88:
		l.Window = pick(g, "minute", "minute", "hour", "day", "day", "week", "month", "5h", "lifetime")
	default:
		l.InFlight, l.Capacity = true, 1+g.Int64N(3)
	}
	for _, s := range settings {
		if s.appliesTo(l) && g.percent(s.percent) {
			s.set(g, &l)
		}
	}
	return l
}

func (g *generator) members(c model.Config) (names []string) {
	for _, i := range g.Perm(len(c.Limits))[:min(len(c.Limits), 2+g.IntN(2))] {
		names = append(names, c.Limits[i].Name)
	}
	return names
}

func (g *generator) plan(c model.Config) map[string]model.Size {
	sizes := map[string]model.Size{}
	for _, l := range c.Limits {
		if len(l.Key) == 0 || l.Sized || g.percent(30) {
			continue
		}
		size := model.Size{Capacity: g.capacity()}
		if l.PerMinute > 0 && g.percent(40) {
			size.PerMinute = g.rate()
		}
		sizes[l.Name] = size
	}
	return sizes
}

// editConfig makes the change of one reload.
func (g *generator) editConfig(c *model.Config) {
	l := &c.Limits[g.IntN(len(c.Limits))]
	switch s := pick(g, settings...); g.IntN(11) {
	case 0, 1:
		l.Capacity = g.capacity()
	case 2:
		if l.PerMinute > 0 {
			l.PerMinute = g.rate()
		}
	case 3, 4:
		c.Groups[pick(g, groupNames...)] = g.members(*c)
	case 5:
		c.Plans[pick(g, planNames...)] = g.plan(*c)
	case 6:
		if g.percent(50) {
			delete(c.Groups, pick(g, groupNames...))
		} else {
			delete(c.Plans, pick(g, planNames...))
		}
	case 7:
		l.OnPartition = pick(g, "", "share", "open")
	default:
		for s.fixed || !s.appliesTo(*l) {
			s = pick(g, settings...)
		}
		if s.yaml(*l) != "" && g.percent(60) {
			s.clear(l)
		} else {
			s.set(g, l)
		}
	}
}

// simplerConfigs returns the configs that lack one element of c.
func simplerConfigs(c model.Config) (all []model.Config) {
	try := func(edit func(c *model.Config)) {
		simpler := c.Clone()
		edit(&simpler)
		all = append(all, simpler)
	}
	for i, l := range c.Limits {
		if len(c.Limits) > 1 {
			try(func(c *model.Config) { removeLimit(c, l.Name) })
		}
		for _, s := range settings {
			if s.yaml(l) != "" {
				try(func(c *model.Config) { s.clear(&c.Limits[i]) })
			}
		}
	}
	for _, name := range sortedKeys(c.Groups) {
		try(func(c *model.Config) { delete(c.Groups, name) })
	}
	for _, name := range sortedKeys(c.Plans) {
		try(func(c *model.Config) { delete(c.Plans, name) })
	}
	return all
}

func removeLimit(c *model.Config, name string) {
	c.Limits = slices.DeleteFunc(c.Limits, func(l model.Limit) bool { return l.Name == name })
	for group, members := range c.Groups {
		c.Groups[group] = slices.DeleteFunc(slices.Clone(members), func(m string) bool { return m == name })
		if len(c.Groups[group]) == 0 {
			delete(c.Groups, group)
		}
	}
	for _, sizes := range c.Plans {
		delete(sizes, name)
	}
}

// keyHeaders maps key names to the headers in which /v1/check finds them.
var keyHeaders = map[string]string{"org": "X-Org", "user": "X-User", model.HashedKey: "X-Api-Key", model.AddressKey: "X-Forwarded-For"}

// configFile returns the complete file. A failure shows only configYAML, because the rest follows from it.
func configFile(c model.Config, version int) string {
	var rules []string
	rule := func(kind, target string) {
		match := fmt.Sprintf("{key: %s, value: %s}", kind, target)
		for _, name := range keyNames(c.Resolve(target)) {
			match += ", {key: " + name + "}"
		}
		rules = append(rules, fmt.Sprintf("{match: [%s], limit: %s, charge: %t}", match, target, kind == envoyCharge))
	}
	for _, l := range c.Limits {
		rule(envoyTake, l.Name)
		rule(envoyCharge, l.Name)
	}
	for _, name := range sortedKeys(c.Groups) {
		rule(envoyTake, name)
	}
	return fmt.Sprintf("version: %d\nkeys: {org: {header: X-Org}, user: {header: X-User}, apikey: {header: X-Api-Key, hash: true}}\n%senvoy: {domains: {%s: %s}}\n",
		version, configYAML(c), envoyDomain, yamlList("%s", rules))
}

// configYAML returns the sections limits, groups and plans.
func configYAML(c model.Config) string {
	var groups, plans []string
	text := "limits:\n"
	for _, l := range c.Limits {
		text += "  - " + limitYAML(l) + "\n"
	}
	for _, name := range sortedKeys(c.Groups) {
		groups = append(groups, name+": "+yamlList("%s", c.Groups[name]))
	}
	for _, name := range sortedKeys(c.Plans) {
		var sizes []string
		for _, limit := range sortedKeys(c.Plans[name]) {
			sizes = append(sizes, limit+": {"+sizeYAML(c.Plans[name][limit])+"}")
		}
		plans = append(plans, name+": {"+strings.Join(sizes, ", ")+"}")
	}
	return text + when(groups != nil, "groups: {"+strings.Join(groups, ", ")+"}\n") + when(plans != nil, "plans: {"+strings.Join(plans, ", ")+"}\n")
}

func limitYAML(l model.Limit) string {
	text := fmt.Sprintf("{name: %s, key: %s, %s", l.Name, cmp.Or(yamlList("%s", l.Key), "global"), sizeYAML(l.Size))
	text += when(l.Window != "", ", window: "+l.Window) + when(l.InFlight, ", in_flight: true")
	for _, s := range settings {
		text += when(s.yaml(l) != "", ", "+s.name+": "+s.yaml(l))
	}
	return text + "}"
}

func sizeYAML(s model.Size) string {
	return fmt.Sprint("capacity: ", s.Capacity) + when(s.PerMinute > 0, ", refill_rate: "+rateText(s))
}

func rateText(s model.Size) string { return fmt.Sprintf("%d/m", s.PerMinute) }

func yamlList[T any](format string, values []T) string {
	var items []string
	for _, v := range values {
		items = append(items, fmt.Sprintf(format, v))
	}
	return when(items != nil, "["+strings.Join(items, ", ")+"]")
}

func when(condition bool, text string) string {
	if condition {
		return text
	}
	return ""
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }
