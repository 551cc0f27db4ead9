package config

import (
	"fmt"
	"slices"

	"github.com/openclaw/edge/crdt"
)

// countWhenSchema is a condition with two more fields.
type countWhenSchema struct {
	conditionSchema
	DeniedBy lenient[valueList]             `yaml:"denied_by" items:"1..64" doc:"Count a request when its key has used up one of these limits of the same group, and is denied. Not allowed with 'status'."`
	Status   lenient[oneOrMore[at[status]]] `yaml:"status" items:"1..64" doc:"Count a request when its response is reported with one of these statuses, such as '404' or '4xx'. '4xx' excludes 429 and 499."`
}

// countWhen reads count_when. The other settings of d have been read.
func (r *reader) countWhen(l *limitSchema, d *crdt.Definition, limitPath string) {
	if !l.CountWhen.isSet() {
		return
	}
	path := limitPath + ".count_when"
	pos := l.CountWhen.pos()
	before := len(r.problems)
	setting := l.CountWhen.decode(r, path)
	if len(r.problems) > before {
		return
	}
	c := new(crdt.CountWhen)
	c.DeniedBy = r.values(setting.DeniedBy.node, path+".denied_by", func(a at[string]) (string, error) { return a.value, nil })
	c.Statuses = r.statuses(&setting.Status, path+".status")
	switch {
	case setting.DeniedBy.isSet() && setting.Status.isSet():
		r.fail(setting.Status.pos(), "%s.status: a denied request has no response to count; use one limit for denied_by and another for status", path)
	case !setting.isEmpty():
		c.Condition = r.condition(&setting.conditionSchema, path)
		r.checkExpressions(&c.Condition, pos, path, false)
		r.forwardedConditions(l.CountWhen.pos, []crdt.Condition{c.Condition}, path)
	case !setting.DeniedBy.isSet() && !setting.Status.isSet():
		r.fail(pos, "%s: empty; add a condition, denied_by or status, as in `{status: 404}`", path)
	}
	for _, other := range []struct {
		name  string
		isSet bool
	}{{"strict", d.Strict}, {"in_flight", l.inFlight}, {"counts", l.Counts.isSet()}, {"sized_by", l.SizedBy.set}, {"backup", l.Backup != nil}} {
		if other.isSet {
			r.fail(pos, "%s: cannot be combined with %s; use a separate limit for each", path, other.name)
		}
	}
	if l.Capacity.good && d.Capacity == 0 {
		r.fail(l.Capacity.pos, "%s.capacity: 0 would ban everybody, because count_when does not select who is denied; use `1` to ban after the first request", limitPath)
	}
	if d.Key == "global" {
		r.fail(pos, "%s: with key: global, the requests of one client ban everybody; use `key: ip`, or `key: {host: true}` to close a whole site on purpose", path)
	}
	d.CountWhen = c
}

// status is an HTTP status, or a class such as 4xx.
type status string

func (r *reader) statuses(setting *lenient[oneOrMore[at[status]]], path string) (all []string) {
	list := setting.decode(r, path)
	if setting.isSet() && (len(list) == 0 || len(list) > crdt.MaxConditionValues) {
		r.fail(setting.pos(), "%s: has %d values; use 1 to %d", path, len(list), crdt.MaxConditionValues)
	}
	for _, a := range list {
		if err := crdt.CheckStatus(string(a.value)); a.good && err != nil {
			r.fail(a.pos, "%s: invalid value %q; %v", path, a.value, err)
		}
		all = append(all, string(a.value))
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// checkBans checks each count_when against the other limits. The groups have been read.
func (r *reader) checkBans(list []limitSchema, limits []crdt.Definition) {
	for i := range limits {
		d := &limits[i]
		pos := list[i].CountWhen.pos()
		path := fmt.Sprintf("limits[%d]", i)
		if d.CountWhen == nil {
			continue
		}
		hasStatusKey := func(other crdt.Definition) bool {
			names, _ := other.KeyNames()
			return slices.Contains(names, "status") && (other.Name == d.Name || sharedGroup(d, &other) != "")
		}
		if d.CountWhen.Statuses != nil && slices.ContainsFunc(limits, hasStatusKey) {
			r.fail(pos, "%s.count_when.status: a key of this limit or its group is called status, like the parameter of /v1/observe; give that key another name under keys", path)
		}
		for _, name := range d.CountWhen.DeniedBy {
			j := slices.IndexFunc(limits, func(other crdt.Definition) bool { return other.Name == name })
			switch {
			case j < 0:
				r.refer(at[string]{value: name, pos: pos, set: true, good: true}, pos, path+".count_when.denied_by", namesOf(limits))
			case list[j].CountWhen.isSet():
				r.fail(pos, "%s.count_when.denied_by: %s has count_when too, and bans must not feed each other; name an ordinary limit", path, name)
			case sharedGroup(d, &limits[j]) == "":
				r.fail(pos, "%s.count_when.denied_by: never sees the denials of %s; put both limits in one group, and check that group", path, name)
			}
		}
	}
}

// sharedGroup returns a group that has both limits, or "".
func sharedGroup(a, b *crdt.Definition) string {
	for _, group := range a.Groups {
		if slices.Contains(b.Groups, group) {
			return group
		}
	}
	return ""
}
