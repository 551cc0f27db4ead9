package page

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
)

// The size of the load on a user's limits.
const (
	mostPerStream = 10.0  // requests per second; larger limits get a higher cost instead
	mostInTotal   = 400.0 // requests per second
	leastPerSec   = 0.2
	heavy         = 1.5 // times what a limit allows
	light         = 0.5
	burstLasts    = 30 * time.Second // a heavy customer empties a token bucket within this time
	quotaLasts    = 15 * time.Minute // longer windows get the load of one of this length
	longestCall   = 20 * time.Second
)

// customer is a simulated caller.
type customer struct {
	name   string
	number int     // makes its IP address unique
	plan   string  // "": none
	share  float64 // heavy or light
}

// stream is the requests of one customer to one limit or group.
type stream struct {
	customer
	target    string
	limits    []crdt.Definition // of the target, with the sizes of the customer's plan
	perSecond float64
	amounts   map[string]int64 // of each request, by the name of the unit; "" is the cost
	hold      time.Duration    // how long a reservation stays open; 0: the requests are takes

	owed float64 // requests that are due
	sent int
}

// withoutPlans returns the definitions that are limits, rather than entries of a plan.
func withoutPlans(all []crdt.Definition) []crdt.Definition {
	return slices.DeleteFunc(all, func(d crdt.Definition) bool { return d.PlanEntry })
}

func hasCustomers(d crdt.Definition) bool { return d.Key != "global" }

// planStreams returns a load that fits the definitions: a heavy and a light customer of each limit,
// a customer on each plan, and one of each group.
func planStreams(all []crdt.Definition) (streams []*stream) {
	numbers := map[string]int{}
	add := func(c customer, target string, limits ...crdt.Definition) {
		numbers[c.name] = cmp.Or(numbers[c.name], len(numbers)+1)
		c.number = numbers[c.name]
		streams = append(streams, &stream{customer: c, target: target, limits: limits})
	}
	limits := withoutPlans(slices.Clone(all))
	var groups []string
	for _, d := range limits {
		add(customer{name: "heavy", share: heavy}, d.Name, d)
		if hasCustomers(d) {
			add(customer{name: "light", share: light}, d.Name, d)
		}
		groups = append(groups, d.Groups...)
	}
	for _, entry := range all {
		name, plan, isEntry := entry.OfPlan()
		i := slices.IndexFunc(limits, func(d crdt.Definition) bool { return d.Name == name || name == "" && hasCustomers(d) })
		if !isEntry || i < 0 {
			continue
		}
		d := limits[i]
		if name != "" { // an empty plan has the default sizes
			d.Capacity, d.Rate = entry.Capacity, entry.Rate
		}
		add(customer{name: "plan-" + plan, plan: plan, share: heavy}, d.Name, d)
	}
	slices.Sort(groups)
	for _, group := range slices.Compact(groups) {
		members := slices.DeleteFunc(slices.Clone(limits), func(d crdt.Definition) bool { return !slices.Contains(d.Groups, group) })
		add(customer{name: "group-" + group, share: heavy}, group, members...)
	}
	for _, s := range streams {
		s.fit(min(mostPerStream, mostInTotal/float64(len(streams))))
	}
	return streams
}

// refillRate returns the tokens per second of a token bucket, and 0 for other limits.
func refillRate(d *crdt.Definition) float64 { return max(d.Rate.PerSecond(), d.MaxRate.PerSecond()) }

func capacityOf(d *crdt.Definition) float64 { return float64(d.Capacity) / float64(crdt.Token) }

// demand returns the tokens per second that the customer asks of a limit.
func (c *customer) demand(d *crdt.Definition) float64 {
	window := cmp.Or(d.Sliding, d.Interval().Length())
	switch {
	case d.Capacity == crdt.Unlimited:
		return c.share * mostPerStream
	case d.InFlight:
		return c.share * capacityOf(d) // for calls of one second
	case refillRate(d) > 0 && c.share > 1:
		return c.share*refillRate(d) + capacityOf(d)/burstLasts.Seconds()
	case refillRate(d) > 0:
		return c.share * refillRate(d)
	case window == 0 && d.Window != crdt.NoWindow && d.Window != crdt.Lifetime:
		start, end := d.Interval().Around(time.Now(), time.UTC)
		window = end.Sub(start)
	}
	return c.share * capacityOf(d) / min(cmp.Or(window, quotaLasts), quotaLasts).Seconds()
}

// fit sets the rate and the size of the requests. In a group, the tightest limit of each unit decides.
func (s *stream) fit(mostPerSecond float64) {
	demand, largest := map[string]float64{}, map[string]float64{}
	calls := math.Inf(1)
	s.perSecond = mostPerSecond
	for i := range s.limits {
		d := &s.limits[i]
		if d.CountWhen != nil && len(s.limits) > 1 { // the requests of a group do not count for its bans
			continue
		}
		s.perSecond = min(s.perSecond, s.demand(d))
		if d.InFlight {
			calls = min(calls, s.demand(d))
			continue
		}
		demand[d.Amount] = min(cmp.Or(demand[d.Amount], math.Inf(1)), s.demand(d))
		largest[d.Amount] = min(cmp.Or(largest[d.Amount], math.Inf(1)), capacityOf(d)/4)
	}
	if s.share > 1 {
		s.perSecond = max(s.perSecond, min(leastPerSec, mostPerSecond))
	}
	s.amounts = map[string]int64{"": 1}
	for unit, tokens := range demand {
		s.amounts[unit] = 1
		if s.perSecond > 0 {
			s.amounts[unit] = int64(max(1, min(math.Round(tokens/s.perSecond), largest[unit])))
		}
	}
	if !math.IsInf(calls, 1) {
		seconds := min(calls/max(s.perSecond, leastPerSec), longestCall.Seconds())
		s.hold = max(time.Second, time.Duration(seconds*float64(time.Second)))
	}
}

// fallsShort reports whether the stream of a heavy customer stays below what its only limit allows.
func (s *stream) fallsShort() bool {
	d := &s.limits[0]
	offered := s.perSecond * float64(s.amounts[d.Amount])
	if d.InFlight {
		offered = s.perSecond * s.hold.Seconds()
	}
	allowed := customer{share: 1}
	return d.Capacity != crdt.Unlimited && offered < allowed.demand(d)
}

var notInKey = regexp.MustCompile(`[^a-z0-9-]+`)

// value returns the customer's value for a part of a key. The parameter place is one of those of
// crdt.Definition.KeyNames.
func (c *customer) value(place string) string {
	name := "testnet-" + notInKey.ReplaceAllString(strings.ToLower(c.name), "-")
	switch source, _, _ := strings.Cut(place, "="); source {
	case "ip": // in the range that RFC 2544 reserves for tests
		return fmt.Sprintf("198.%d.%d.%d", 18+c.number>>8&1, c.number&255, 1+c.number>>9%254)
	case "path":
		return "/" + name
	}
	return name
}

// keys returns the customer's values for all keys of the stream, by name.
func (s *stream) keys(c *customer) map[string]string {
	keys := map[string]string{}
	for i := range s.limits {
		names, places := s.limits[i].KeyNames()
		for j, name := range names {
			keys[strings.ToLower(name)] = c.value(places[j])
		}
	}
	return keys
}

// bucketKey returns the key of the customer's bucket of a limit.
func (c *customer) bucketKey(d *crdt.Definition) string {
	_, places := d.KeyNames()
	var parts []string
	for _, place := range places {
		parts = append(parts, c.value(place))
	}
	return cmp.Or(strings.Join(parts, "|"), "global")
}
