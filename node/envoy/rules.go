package envoy

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
)

// ruleSet is the section envoy of a file, ready to be asked. It is immutable: a reload puts
// another in its place.
type ruleSet struct {
	domains map[string][]rule
	before  *ruleSet // in force until the last reload; nil: none
}

type rule struct {
	config.EnvoyRule
	fixed bool // every entry has a value or is shared: the rule has one bucket

	ok, over, credited, charged prometheus.Counter // nil without a limit
	overridden                  *atomic.Bool       // a descriptor came with a limit of its own, and the log has said so
}

func newRules(domains map[string][]config.EnvoyRule, count *prometheus.CounterVec, before *ruleSet) *ruleSet {
	rules := &ruleSet{domains: make(map[string][]rule, len(domains))}
	for domain, list := range domains {
		compiled := make([]rule, len(list))
		for i, r := range list {
			counter := func(result string) prometheus.Counter {
				if r.Limit == "" {
					return nil
				}
				return count.WithLabelValues(r.Limit, result)
			}
			compiled[i] = rule{EnvoyRule: r, fixed: !slices.ContainsFunc(r.Match, divides),
				ok: counter("ok"), over: counter("over_limit"), credited: counter("credited"), charged: counter("charged"), overridden: new(atomic.Bool)}
		}
		rules.domains[domain] = compiled
	}
	if before != nil {
		rules.before = &ruleSet{domains: before.domains}
	}
	return rules
}

// divides reports whether the values of an entry have separate buckets.
func divides(e config.EnvoyEntry) bool { return e.Value == "" && !e.Shared }

// find is the rule that a descriptor goes by. A new file's limits come into force
// a moment after its rules: until then a descriptor whose limits are not there yet goes by the
// rules before. missing says what there is none of, if there is none.
func (rs *ruleSet) find(limits func(name string) []*limiter.Limit, domain string, d *commonv3.RateLimitDescriptor) (rule *rule, missing string) {
	list, known := rs.domains[domain]
	missing = "descriptor"
	if !known {
		missing = "domain"
	}
	for i := range list {
		if !list[i].matches(d) {
			continue
		}
		if list[i].Limit == "" || limits(list[i].Limit) != nil {
			return &list[i], ""
		}
		if rs.before != nil {
			if rule, _ := rs.before.find(limits, domain, d); rule != nil {
				return rule, ""
			}
		}
		return nil, "limit"
	}
	return nil, missing
}

func (r *rule) matches(d *commonv3.RateLimitDescriptor) bool {
	if r.Override {
		return d.GetLimit() != nil && units[d.GetLimit().GetUnit()] != 0
	}
	entries := d.GetEntries()
	if len(entries) < len(r.Match) || len(entries) > len(r.Match) && !r.Prefix {
		return false
	}
	for i := range r.Match {
		if m := &r.Match[i]; m.Key != entries[i].GetKey() || !m.Accepts(entries[i].GetValue()) {
			return false
		}
	}
	return true
}

// value returns what the i-th entry of a descriptor counts as: its value, or the pattern that it shares.
func (r *rule) value(i int, e *commonv3.RateLimitDescriptor_Entry) string {
	if i < len(r.Match) && r.Match[i].Shared {
		return r.Match[i].Pattern
	}
	return e.GetValue()
}

// overrideKey returns the bucket key for a descriptor that no rule describes: the domain, and all keys and values.
func overrideKey(domain string, entries []*commonv3.RateLimitDescriptor_Entry) string {
	var room [1 + 2*config.MaxEnvoyEntries]string
	values := append(room[:0], domain)
	for _, e := range entries {
		values = append(values, e.GetKey(), e.GetValue())
	}
	var key [api.MaxKey + 1]byte
	return string(api.AppendKey(key[:0], values...))
}

// hides tells whether a part of the limit's key is a secret.
func (r *rule) hides(l *limiter.Limit) bool {
	return slices.ContainsFunc(l.Places, func(place string) bool { return strings.HasSuffix(place, ",hash") })
}

// shape is the rule's match for people.
func (r *rule) shape() string {
	var entries []string
	for _, e := range r.Match {
		entries = append(entries, strings.TrimSuffix(e.Key+"="+e.Value+e.Pattern, "="))
	}
	return strings.Join(entries, " ")
}

// key is the key of the bucket at a limit. Where the entries have all its names, it is made of these, whatever their order: so
// a group gives each limit the part that it counts by. Otherwise it is made of the entries for which the rule has no value, or
// of all if it has one for each. So {user: alice} is the bucket of /v1/take/per-user/alice.
//
// What Envoy sends may be a header that a stranger wrote, so no value is refused: an error would
// let its request through where Envoy fails open. An empty one has a key that no other value has.
// Where the key has several parts, it returns these too.
func (r *rule) key(l *limiter.Limit, entries []*commonv3.RateLimitDescriptor_Entry) (_ string, parts []string) {
	var room [config.MaxEnvoyEntries]string
	values := room[:0]
	for _, name := range l.Keys {
		for i, e := range entries {
			if strings.EqualFold(e.GetKey(), name) {
				values = append(values, r.value(i, e))
				break
			}
		}
	}
	if len(values) < len(l.Keys) {
		values = room[:0]
		for i := range r.Match {
			if r.fixed || divides(r.Match[i]) {
				values = append(values, r.value(i, entries[i]))
			}
		}
	}
	switch {
	case len(values) == 0:
		return limit.GlobalKey, nil
	case len(values) == 1 && values[0] == "":
		return api.NoValue, nil
	}
	var key [api.MaxKey + 1]byte
	if len(values) != len(l.Places) { // the limit does not say what they are
		return api.Stored(l.Places, string(api.AppendKey(key[:0], values...))), r.namedParts(l, entries)
	}
	for i, value := range values {
		values[i] = r.counted(l, i, value)
	}
	if len(values) > 1 {
		parts = slices.Clone(values)
	}
	return cmp.Or(string(api.AppendKey(key[:0], values...)), api.NoValue), parts
}

// counted normalizes a value for the i-th part of a limit's key.
func (r *rule) counted(l *limiter.Limit, i int, value string) string {
	counted, err := api.Counted(l.Places[i], value)
	switch {
	case err == nil:
		return counted
	case r.hides(l): // it is in another one's place, and may be a secret
		return string(api.AppendHash(nil, value))
	}
	return value
}

// namedParts returns those parts of a key with several that the entries have by name, so that a customer is recognized in a descriptor that
// lacks the others.
func (r *rule) namedParts(l *limiter.Limit, entries []*commonv3.RateLimitDescriptor_Entry) []string {
	if len(l.Keys) < 2 {
		return nil
	}
	parts := make([]string, len(l.Keys))
	for at, e := range entries {
		if i := slices.IndexFunc(l.Keys, func(name string) bool { return strings.EqualFold(e.GetKey(), name) }); i >= 0 {
			parts[i] = r.counted(l, i, r.value(at, e))
		}
	}
	return parts
}

var units = map[typev3.RateLimitUnit]time.Duration{
	typev3.RateLimitUnit_SECOND: time.Second, typev3.RateLimitUnit_MINUTE: time.Minute, typev3.RateLimitUnit_HOUR: time.Hour,
	typev3.RateLimitUnit_DAY: 24 * time.Hour, typev3.RateLimitUnit_MONTH: 30 * 24 * time.Hour, typev3.RateLimitUnit_YEAR: 365 * 24 * time.Hour,
}

// sizeOf returns the limit that a descriptor brings, such as 2 requests a minute. It returns false if the unit is unknown. The rate is zero
// for no requests, and for more than any limit refills.
func sizeOf(o *commonv3.RateLimitDescriptor_RateLimitOverride) (limit.Size, bool) {
	unit, known := units[o.GetUnit()]
	if !known {
		return limit.Size{}, false
	}
	tokens, times := uint64(o.GetRequestsPerUnit()), min(time.Duration(max(1, o.GetUnitMultiplier().GetValue())), math.MaxInt64/unit)
	rate, _ := crdt.RateOf(tokens, times*unit)
	return limit.Size{Capacity: crdt.Milli(tokens) * crdt.Token, Rate: rate}, true
}
