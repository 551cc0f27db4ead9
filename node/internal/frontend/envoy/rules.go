package envoy

import (
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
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
	var text [key.MaxBytes + 1]byte
	return string(key.Append(text[:0], values...))
}

// shape is the rule's match for people.
func (r *rule) shape() string {
	var entries []string
	for _, e := range r.Match {
		entries = append(entries, strings.TrimSuffix(e.Key+"="+e.Value+e.Pattern, "="))
	}
	return strings.Join(entries, " ")
}

// entryFor returns the index of the entry that has a part of a limit's key, or -1. That entry has the part's name, or it follows the
// entries of Match and has the name of the part's header. Within Match, a header name does not count: stored buckets have those values by position.
func (r *rule) entryFor(l *limiter.Limit, part int, entries []*commonv3.RateLimitDescriptor_Entry) int {
	for i, e := range entries {
		if strings.EqualFold(e.GetKey(), l.Keys[part]) {
			return i
		}
	}
	for i := len(r.Match); i < len(entries); i++ {
		if p := &key.Parts(l.KeySpec)[part]; p.Source == key.Header && strings.EqualFold(entries[i].GetKey(), p.Field) {
			return i
		}
	}
	return -1
}

// key returns the key for a limit. If there is an entry for each of its parts, it is made of these, in
// any order, so a group gives each limit the parts that it needs. Otherwise it is made of the entries for which the rule has no value, or of
// all if it has one for each. So {user: alice} is the bucket of /v1/take/per-user/alice. The entry named secret is left out of those.
//
// No value is rejected. It may come from a header that a client chose, and an error would let the request pass where Envoy fails open.
func (r *rule) key(l *limiter.Limit, entries []*commonv3.RateLimitDescriptor_Entry, secret string) key.Key {
	var room [config.MaxEnvoyEntries]string
	values := room[:0]
	for part := range l.Keys {
		if i := r.entryFor(l, part, entries); i >= 0 {
			values = append(values, r.value(i, entries[i]))
		}
	}
	if len(values) < len(l.Keys) {
		values = room[:0]
		for i := range r.Match {
			if (r.fixed || divides(r.Match[i])) && !strings.EqualFold(r.Match[i].Key, secret) {
				values = append(values, r.value(i, entries[i]))
			}
		}
	}
	switch {
	case len(values) == 0:
		return key.OfBucket(l.KeySpec, key.Everyone)
	case len(values) == 1 && values[0] == "":
		return key.OfBucket(l.KeySpec, key.NoValue)
	case len(values) == len(l.Keys):
		if k, _ := key.FromValues(l.KeySpec, values, nil); k.Bucket != "" {
			return k
		}
		return key.OfBucket(l.KeySpec, key.NoValue)
	}
	bucket := key.FromStored(l.KeySpec, string(key.Append(nil, values...))) // it is unknown which value is which part
	if len(bucket) > key.MaxBytes {                                         // lowercasing has made it longer, and peers and stores would reject the whole batch that has it
		bucket = string(key.AppendHash(nil, bucket))
	}
	if len(l.Keys) < 2 {
		return key.OfBucket(l.KeySpec, bucket)
	}
	parts := make([]string, len(l.Keys)) // those that the entries name, so that a customer is recognized without the others
	given := make([]string, len(l.Keys))
	for at, e := range entries {
		if i := slices.IndexFunc(l.Keys, func(name string) bool { return strings.EqualFold(e.GetKey(), name) }); i >= 0 {
			given[i] = r.value(at, e)
			parts[i], _ = key.Value(l.KeySpec, i, given[i], nil)
		}
	}
	return key.WithGiven(l.KeySpec, key.New(bucket, parts, true), given)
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
