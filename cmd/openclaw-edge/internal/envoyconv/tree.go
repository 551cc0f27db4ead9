package envoyconv

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
)

const maxText = 255 // bytes of a domain, key or value in a node config

type domain struct {
	name  string
	at    position
	root  node
	rules []rule // set by flatten
}

// node is a descriptor of the tree.
type node struct {
	at       position
	entry    config.EnvoyEntry
	limit    *rateLimit // nil: none
	children []*node
	byText   map[string]*node // the children by "key_value", which envoyproxy/ratelimit requires to be unique
}

type rateLimit struct {
	requests          uint64
	window            string // the window setting for the node config; "" if unlimited
	unlimited, shadow bool
	name              string
	replaces          []string
	ours              string // the limit's name in the node config; set by nameLimits
}

// windows maps each unit to the closest window setting. In envoyproxy/ratelimit, a month has 30
// days and a year has 365.
var windows = map[string]string{"second": "second", "minute": "minute", "hour": "hour", "day": "day", "week": "7d", "month": "30d", "year": "year"}

// The field names of each level. envoyproxy/ratelimit accepts all of them on every level, and
// ignores those on the wrong level.
var (
	domainFields     = []string{"domain", "descriptors", "name"} // Envoy Gateway writes a name
	descriptorFields = []string{
		"key", "value", "rate_limit", "descriptors", "shadow_mode", "quota_mode", "share_threshold",
		"detailed_metric", "value_to_metric", "metadata",
	}
	limitFields = []string{"unit", "requests_per_unit", "unlimited", "name", "replaces"}
	allFields   = slices.Concat(domainFields, descriptorFields, limitFields)
)

// checkNames reports whether a mapping has only fields that envoyproxy/ratelimit knows. The
// parameter here lists the fields that belong on this level.
func (r *reader) checkNames(all fields, here []string) bool {
	ok := all != nil
	for _, f := range all {
		switch name := f.name.Value; {
		case slices.Contains(here, name):
		case slices.Contains(allFields, name):
			r.warn(r.at(f.name), name+" is on the wrong level, where envoyproxy/ratelimit ignores it; it is ignored here too")
		case len(r.errs) >= maxErrors:
			return false
		case f.name.ShortTag() != "!!str":
			r.fail(r.at(f.name), "the field name %.40q is not a string; expected one of %s", name, strings.Join(here, ", "))
			ok = false
		default:
			r.fail(r.at(f.name), "unknown field %.40q; %s", name, api.DidYouMean(name[:min(len(name), 40)], here, "expected one of "+strings.Join(here, ", ")))
			ok = false
		}
	}
	return ok
}

func (r *reader) readDomain(n *yaml.Node, all fields) {
	r.documents++
	if !r.checkNames(all, domainFields) {
		return
	}
	d := &domain{name: r.text(all, "domain"), at: r.at(cmp.Or(all.get("domain"), n))}
	switch i := slices.IndexFunc(r.domains, func(other *domain) bool { return other.name == d.name }); {
	case d.name == "":
		r.fail(d.at, "the domain is missing or empty")
	case i < 0 && len(r.domains) == config.MaxEnvoyRules:
		r.fail(d.at, "too many domains; the maximum is %d", config.MaxEnvoyRules)
	case i < 0:
		r.domains = append(r.domains, d)
	case r.MergeDomains:
		d = r.domains[i]
	default:
		r.fail(d.at, "duplicate domain %q, first defined at %v; if the service runs with MERGE_DOMAIN_CONFIG, pass --merge-domains", d.name, r.domains[i].at)
	}
	r.readChildren(&d.root, all.get("descriptors"), 1)
}

func (r *reader) readChildren(parent *node, list *yaml.Node, depth int) {
	if parent.byText == nil {
		parent.byText = map[string]*node{}
	}
	for _, item := range r.list(list, "descriptors") {
		if r.rules > config.MaxEnvoyRules {
			return // reported already
		}
		n := r.readDescriptor(item, depth)
		if n == nil {
			continue
		}
		text := n.entry.Key
		if value := n.entry.Value + n.entry.Pattern; value != "" {
			text += "_" + value
		}
		if first := parent.byText[text]; first != nil {
			r.fail(n.at, "duplicate descriptor %q, first defined at %v", text, first.at)
		}
		parent.byText[text], parent.children = n, append(parent.children, n)
	}
}

func (r *reader) readDescriptor(item *yaml.Node, depth int) *node {
	all := r.fields(item, "each item of descriptors")
	if !r.checkNames(all, descriptorFields) {
		return nil
	}
	n := &node{at: r.at(item), entry: config.EnvoyEntry{Key: r.text(all, "key"), Value: r.text(all, "value"), Shared: r.flag(all, "share_threshold")}}
	switch e := &n.entry; {
	case depth > config.MaxEnvoyEntries:
		r.fail(n.at, "descriptors are nested more than %d levels deep", config.MaxEnvoyEntries)
		return nil
	case e.Key == "":
		r.fail(n.at, "the descriptor's key is missing or empty")
		return nil
	case e.Key != strings.TrimSpace(e.Key):
		r.fail(n.at, "the key %q begins or ends with white space, which a rule cannot match; remove it", e.Key)
	case e.Value == "" && strings.HasSuffix(e.Key, "*"):
		r.fail(n.at, "the key %q is a wildcard, and only values can have wildcards; add a descriptor for each key", e.Key)
	case strings.Contains(e.Value, "*"):
		e.Value, e.Pattern = "", e.Value
	case e.Shared:
		r.fail(r.at(all.get("share_threshold")), "share_threshold requires a value with the wildcard *")
	}
	if limit := all.get("rate_limit"); !isNull(limit) {
		n.limit = r.readLimit(limit)
		n.limit.shadow = r.flag(all, "shadow_mode")
		if r.flag(all, "quota_mode") {
			r.fail(r.at(all.get("quota_mode")), "quota_mode is not supported; remove it to enforce this as an ordinary limit")
		}
	}
	for _, name := range []string{"detailed_metric", "value_to_metric"} {
		if r.flag(all, name) {
			r.note(r.at(all.get(name)), name+" is omitted, because it only affects the metrics of envoyproxy/ratelimit")
		}
	}
	if metadata := all.get("metadata"); !isNull(metadata) && len(metadata.Content) > 0 {
		r.warn(r.at(metadata), "metadata is omitted; it does not affect decisions, but a node does not return it to Envoy")
	}
	r.readChildren(n, all.get("descriptors"), depth+1)
	if n.limit != nil || len(n.children) == 0 {
		r.rules++
		if r.rules == config.MaxEnvoyRules+1 {
			r.tooManyRules(n.at)
		}
	}
	return n
}

func (c *converter) tooManyRules(at position) {
	c.fail(at, "the config needs more than %d rules, which is the maximum; split the domains between clusters, or replace limits for single customers with plans", config.MaxEnvoyRules)
}

func (r *reader) readLimit(n *yaml.Node) *rateLimit {
	all := r.fields(n, "rate_limit")
	if !r.checkNames(all, limitFields) {
		return &rateLimit{}
	}
	unit, unitAt := r.text(all, "unit"), r.at(cmp.Or(all.get("unit"), n))
	l := &rateLimit{window: windows[strings.ToLower(unit)], unlimited: r.flag(all, "unlimited"), name: r.text(all, "name")}
	switch {
	case l.unlimited && l.window != "":
		r.fail(unitAt, "an unlimited rate_limit cannot have a unit; remove one of them")
	case l.unlimited:
	case unit == "":
		r.fail(unitAt, "the unit is missing; use second, minute, hour, day, week, month or year")
	case l.window == "":
		r.fail(unitAt, "invalid unit %q; use second, minute, hour, day, week, month or year", unit)
	case l.window != strings.ToLower(unit) || l.window == "year":
		r.note(unitAt, fmt.Sprintf("`unit: %s` became `window: %s`, which resets on different days", strings.ToLower(unit), l.window))
	}
	if count := all.get("requests_per_unit"); !isNull(count) {
		var err error
		switch l.requests, err = strconv.ParseUint(strings.TrimPrefix(count.Value, "+"), 0, 32); {
		case err != nil:
			r.fail(r.at(count), "requests_per_unit must be an integer from 0 to %d, not %.40q", uint32(math.MaxUint32), count.Value)
		case l.window == "second" && l.requests > crdt.MaxRate:
			l.requests, l.window = 60*l.requests, "minute"
			r.warn(r.at(count),
				fmt.Sprintf("a window of one second allows at most %d requests, so this limit became 60 times as many per minute", crdt.MaxRate))
		}
	} else if !l.unlimited {
		r.warn(r.at(n), "requests_per_unit is missing, so every request is denied, as in envoyproxy/ratelimit")
	}
	for _, item := range r.list(all.get("replaces"), "replaces") {
		replaced := r.fields(item, "each item of replaces")
		if !r.checkNames(replaced, []string{"name"}) {
			continue
		}
		switch name := r.text(replaced, "name"); name {
		case "":
			r.fail(r.at(item), "an item of replaces has an empty name")
		case l.name:
			r.fail(r.at(item), "replaces contains %q, the name of this same limit", name)
		default:
			l.replaces = append(l.replaces, name)
		}
	}
	return l
}
