package model_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// generator makes the random choices of one seed.
type generator struct {
	*rand.Rand
	config  model.Config // the config with which the history starts
	callers []model.Keys
	nodes   int
	sliding bool // most limits are sliding windows
}

func pick[T any](g *generator, options ...T) T { return options[g.IntN(len(options))] }

func (g *generator) percent(p int) bool { return g.IntN(100) < p }

func (g *generator) capacity() int64 { return pick[int64](g, 2, 3, 5, 8, 12, 20) }

// anyCapacity returns a capacity for a limit, a plan or an override. Unlike capacity, it may return
// 0 or unlimited.
func (g *generator) anyCapacity() int64 {
	capacity, special := g.capacity(), pick[int64](g, 0, model.Unlimited)
	if g.percent(16) {
		return special
	}
	return capacity
}

func (g *generator) rate() model.Rate {
	return pick(g, perMinute(2), perMinute(6), perMinute(12), perMinute(30), perMinute(60), fivePer15m, threePer7m, model.Per(25, 90*time.Second))
}

func perMinute(tokens int64) model.Rate { return model.Per(tokens, time.Minute) }

var (
	fivePer15m = model.Per(5, 15*time.Minute)
	threePer7m = model.Per(3, 7*time.Minute)
)

var (
	amountNames = []string{"tokens", "usd"}
	groupNames  = []string{"api", "chat"}
	planNames   = []string{"free", "pro"}
)

// setting is an optional setting of a limit. To add one, extend model.Limit and add an entry to
// settings.
type setting struct {
	name    string
	percent int                                // the share of eligible limits that get the setting
	applies func(l model.Limit) bool           // reports whether a limit is eligible; nil means that all are
	set     func(g *generator, l *model.Limit) // chooses a value
	clear   func(l *model.Limit)
	yaml    func(l model.Limit) string // returns "" if the setting is not set
}

func hasBuckets(l model.Limit) bool { return !l.InFlight }

func isSpecial(capacity int64) bool { return capacity == 0 || capacity == model.Unlimited }

var settings = []setting{{
	name: "counts", percent: 35, applies: hasBuckets,
	set:   func(g *generator, l *model.Limit) { l.Counts = pick(g, amountNames...) },
	clear: func(l *model.Limit) { l.Counts = "" },
	yaml:  func(l model.Limit) string { return l.Counts },
}, {
	name: "sized_by", percent: 35, applies: func(l model.Limit) bool { return l.Rate > 0 && !isSpecial(l.Capacity) },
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
	name: "max_buckets", percent: 20, applies: servesAllKeys,
	set:   func(g *generator, l *model.Limit) { l.MaxBuckets = 1 + g.IntN(3) },
	clear: func(l *model.Limit) { l.MaxBuckets = 0 },
	yaml:  func(l model.Limit) string { return when(l.MaxBuckets > 0, fmt.Sprint(l.MaxBuckets)) },
}, {
	name: "on_partition", percent: 15, applies: func(l model.Limit) bool { return !l.Strict },
	set:   func(g *generator, l *model.Limit) { l.OnPartition = pick(g, "share", "open") },
	clear: func(l *model.Limit) { l.OnPartition = "" },
	yaml:  func(l model.Limit) string { return l.OnPartition },
}, {
	name: "strict", percent: 10, applies: func(l model.Limit) bool { return l.OnPartition == "" && l.MaxBuckets == 0 },
	set:   func(g *generator, l *model.Limit) { l.Strict = g.nodes == 1 },
	clear: func(l *model.Limit) { l.Strict = false },
	yaml:  func(l model.Limit) string { return when(l.Strict, "true") },
}, {
	name: "starts", percent: 30, applies: func(l model.Limit) bool { return l.Window == "month" },
	set:   func(g *generator, l *model.Limit) { l.Starts = pick(g, 2, 15, 25) },
	clear: func(l *model.Limit) { l.Starts = 0 },
	yaml:  func(l model.Limit) string { return when(l.Starts > 0, fmt.Sprint(l.Starts)) },
}, {
	name: "time_zone", percent: 30, applies: func(l model.Limit) bool { return slices.Contains([]string{"day", "week", "month"}, l.Window) },
	set: func(g *generator, l *model.Limit) {
		l.Zone, _ = time.LoadLocation(pick(g, "Europe/Berlin", "Asia/Tokyo"))
	},
	clear: func(l *model.Limit) { l.Zone = nil },
	yaml:  func(l model.Limit) string { return when(l.Zone != nil, l.Zone.String()) },
}, {
	name: "lockout", percent: 30, applies: hasBuckets,
	set: func(g *generator, l *model.Limit) {
		const s, m = time.Second, time.Minute
		steps := pick(g, [][]time.Duration{{5 * s}, {2 * s, 8 * s, 30 * m}, {20 * s}, {2 * s, 20 * s}, {30 * m}, {5 * s, 10 * m}}...)
		l.Lockout, l.LockoutMore = steps[0], steps[1:]
	},
	clear: func(l *model.Limit) { l.Lockout, l.LockoutMore = 0, nil },
	yaml: func(l model.Limit) string {
		if len(l.LockoutMore) > 0 {
			return yamlList("%v", append([]time.Duration{l.Lockout}, l.LockoutMore...))
		}
		return when(l.Lockout > 0, durationText(l.Lockout))
	},
}, {
	name: "when", percent: 25,
	set:   func(g *generator, l *model.Limit) { l.When = g.conditions(limitedPaths) },
	clear: func(l *model.Limit) { l.When = nil },
	yaml:  func(l model.Limit) string { return conditionsYAML(l.When) },
}, {
	name: "unless", percent: 20,
	set:   func(g *generator, l *model.Limit) { l.Unless = g.conditions(exemptPaths) },
	clear: func(l *model.Limit) { l.Unless = nil },
	yaml:  func(l model.Limit) string { return conditionsYAML(l.Unless) },
}}

// servesAllKeys reports whether the model can follow a limit at max_buckets. It knows no denials for
// lack of room, which strict limits and quotas of one token have.
func servesAllKeys(l model.Limit) bool {
	isSingleUse := l.Window != "" && l.Capacity == 1
	return !l.InFlight && !l.Strict && l.Sliding == 0 && !isSingleUse
}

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
	l := model.Limit{Name: name, Size: model.Size{Capacity: g.anyCapacity()}, Key: g.key()}
	g.setKind(&l)
	if l.InFlight && !isSpecial(l.Capacity) {
		l.Capacity = 1 + g.Int64N(3)
	}
	for _, s := range settings {
		if s.appliesTo(l) && g.percent(s.percent) {
			s.set(g, &l)
		}
	}
	return l
}

func (g *generator) key() []string {
	const ip, hashed = model.AddressKey, model.HashedKey
	return pick(g, [][]string{{"org"}, {"org"}, {"user"}, {hashed}, {ip}, {ip}, {"org", "user"}, {"org", hashed}, {ip, "user"},
		{queryKey}, {cookieKey}, {"org", queryKey}, {model.HostKey}, {model.HostKey, "user"}, nil}...)
}

// setKind gives a limit a refill rate, a fixed or sliding window, or in_flight.
func (g *generator) setKind(l *model.Limit) {
	l.Rate, l.Window, l.Sliding, l.InFlight = 0, "", 0, false
	if g.sliding && g.percent(65) {
		l.Sliding = g.slidingWindow()
		return
	}
	switch n := g.IntN(100); {
	case n < 40:
		l.Rate = g.rate()
	case n < 54:
		l.Window = pick(g, "second", "3s", "10s", "45s")
	case n < 90:
		l.Window = g.quotaWindow()
	default:
		l.InFlight = true
	}
}

func (g *generator) quotaWindow() string {
	return pick(g, "minute", "minute", "90s", "7m", "15m", "hour", "5h", "day", "day", "week", "month", "month", "30d", "lifetime", "lifetime")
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
		size := model.Size{Capacity: g.anyCapacity()}
		if l.Rate > 0 && g.percent(40) {
			size.Rate = g.rate()
		}
		sizes[l.Name] = size
	}
	return sizes
}

// simplerConfigs returns the configs that lack one element of c.
func simplerConfigs(c model.Config) (all []model.Config) {
	try := func(edit func(c *model.Config)) {
		simpler := c.Clone()
		edit(&simpler)
		dropInvalidBans(&simpler)
		all = append(all, simpler)
	}
	for i, l := range c.Limits {
		if len(c.Limits) > 1 {
			try(func(c *model.Config) { removeLimit(c, l.Name) })
		}
		for _, s := range settings {
			if s.yaml(l) != "" && (s.name != "counts" || l.Then == "" && !follows(c, l.Name)) {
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
	for i, l := range c.Limits {
		if l.Then == name {
			c.Limits[i].Then = c.Limit(name).Then
		}
	}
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

// The keys that /v1/check finds in the query and in a cookie.
const (
	queryKey  = model.LowerHashedKey
	cookieKey = "session"
)

const keysYAML = `keys:
  org: {header: X-Org}
  user: {header: X-User, lowercase: true}
  apikey: {header: X-Api-Key, hash: true}
  email: {query: login, lowercase: true, hash: true}
  session: {cookie: sid, hash: false}
  tenant: {host: true}
`

// keyHeaders maps key names to the headers in which /v1/check finds them.
var keyHeaders = map[string]string{"org": "X-Org", "user": "X-User", model.HashedKey: "X-Api-Key", model.AddressKey: "X-Forwarded-For"}

// configFile returns the complete file. A failure shows only configYAML, because the rest follows
// from it.
func configFile(c model.Config, version int) string {
	var rules []string
	rule := func(kind, target string) {
		match := fmt.Sprintf("{key: %s, value: %s}", kind, target)
		entries := keyNames(c.Resolve(target))
		if kind == envoyDescribe {
			if !slices.ContainsFunc(c.Resolve(target), isConditional) {
				return
			}
			entries = append(entries, envoyAttributes...)
		}
		for _, name := range entries {
			match += ", {key: " + name + "}"
		}
		action := fmt.Sprintf("limit: %s, charge: %t", target, kind == envoyCharge)
		if slices.ContainsFunc(c.Resolve(target), func(l model.Limit) bool { return l.InFlight || isGlobalBan(l) }) {
			action = "exempt: true" // see restoreRejected
		}
		rules = append(rules, fmt.Sprintf("{match: [%s], %s}", match, action))
	}
	for _, l := range c.Limits {
		rule(envoyTake, l.Name)
		rule(envoyCharge, l.Name)
		rule(envoyDescribe, l.Name)
	}
	for _, name := range sortedKeys(c.Groups) {
		rule(envoyTake, name)
		rule(envoyDescribe, name)
	}
	return fmt.Sprintf("version: %d\n%s%senvoy: {domains: {%s: %s}}\n", version, keysYAML, configYAML(c), envoyDomain, yamlList("%s", rules))
}

func isGlobalBan(l model.Limit) bool { return l.IsBan() && len(l.Key) == 0 }

// restoreRejected adds what configFile leaves out because a file may not say it: the key of a global
// ban, and Envoy rules for concurrency limits. A node can still get such limits from a peer or a store.
func restoreRejected(c *config.Config) {
	for i := range c.Limits {
		if d := &c.Limits[i]; d.CountWhen != nil && d.Key == "" {
			d.Key = "global"
		}
	}
	for i := range c.Envoy[envoyDomain] {
		if rule := &c.Envoy[envoyDomain][i]; rule.Limit == "" {
			rule.Limit, rule.Charge = rule.Match[0].Value, rule.Match[0].Key == envoyCharge
		}
	}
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
	key := when(!isGlobalBan(l), "key: "+cmp.Or(yamlList("%s", l.Key), "global")+", ") // see restoreRejected
	text := fmt.Sprintf("{name: %s, %s%s", l.Name, key, sizeYAML(l.Size))
	implied := l.Window == "lifetime" && isSpecial(l.Capacity)
	text += when(l.Window != "" && !implied, ", window: "+l.Window) + when(l.InFlight, ", in_flight: true") + when(l.Then != "", ", then: "+l.Then)
	text += slidingYAML(l.Sliding) + countWhenYAML(l.CountWhen) + when(l.TTL > 0, ", ttl: "+l.TTL.String())
	for _, s := range settings {
		text += when(s.yaml(l) != "", ", "+s.name+": "+s.yaml(l))
	}
	return text + "}"
}

func sizeYAML(s model.Size) string {
	return fmt.Sprint("capacity: ", capacityValue(s.Capacity)) + when(s.Rate > 0, ", refill_rate: "+rateText(s))
}

// capacityValue returns a capacity as it is written in YAML and JSON.
func capacityValue(capacity int64) any {
	if capacity == model.Unlimited {
		return "unlimited"
	}
	return capacity
}

// fraction returns a rate as whole tokens per period.
func fraction(r model.Rate) (tokens int64, period time.Duration) {
	for _, period := range []time.Duration{time.Minute, 90 * time.Second, 7 * time.Minute, 15 * time.Minute} {
		if one := model.Per(1, period); r%one == 0 {
			return int64(r / one), period
		}
	}
	panic(fmt.Sprint("no period fits the rate ", r))
}

func rateText(s model.Size) string {
	tokens, period := fraction(s.Rate)
	if period == time.Minute {
		return fmt.Sprint(tokens, "/m")
	}
	return fmt.Sprint(tokens, "/", durationText(period))
}

func durationText(d time.Duration) string {
	if d%time.Minute == 0 {
		return fmt.Sprint(d.Minutes(), "m")
	}
	return fmt.Sprint(d.Seconds(), "s")
}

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
