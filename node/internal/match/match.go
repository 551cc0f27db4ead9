// Package match decides whether a limit's conditions (when and unless) select an HTTP request.
//
// Each clause has three outcomes. It is uncertain if the caller did not supply the attribute, or if servers could disagree on its value. An
// uncertain clause counts as true under when and as false under unless, so doubt always makes the limit apply.
//
//	match.go     rules and their evaluation
//	request.go   the attributes of a request, each parsed at most once
//	readings.go  the ways in which servers interpret an unusual path
//	pattern.go   path patterns
//	explain.go   the evaluation in words
package match

import (
	"net/textproto"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// Rule is the compiled conditions of a limit. It is immutable. A nil Rule applies to every request.
type Rule struct {
	when, unless []condition
	needs        []string
}

// condition matches if all of its clauses do.
type condition []clause

// clause is one field of a condition. It matches if one of its values does.
type clause struct {
	field    field
	header   string    // canonical
	values   []string  // none: the header must be present
	patterns []pattern // the compiled values of a path clause
}

type field uint8

const (
	methodField field = iota
	hostField
	pathField
	headerField
)

// outcome is the result of a clause.
type outcome uint8

const (
	no        outcome = iota
	uncertain         // the attribute is unknown, or only some of its interpretations match
	yes
)

func outcomeOf(some, all bool) outcome {
	switch {
	case !some:
		return no
	case all:
		return yes
	}
	return uncertain
}

// Compile returns the rule of a valid definition, or nil if it has no conditions.
func Compile(d *crdt.Definition) *Rule {
	if !d.Conditional() {
		return nil
	}
	r := &Rule{when: compile(d.When), unless: compile(d.Unless)}
	for _, c := range slices.Concat(slices.Concat(r.when, r.unless)...) {
		r.needs = append(r.needs, c.attribute())
	}
	slices.Sort(r.needs)
	r.needs = slices.Compact(r.needs)
	return r
}

func compile(conditions []crdt.Condition) (all []condition) {
	for _, c := range conditions {
		var clauses condition
		if len(c.Methods) > 0 {
			clauses = append(clauses, clause{field: methodField, values: c.Methods})
		}
		if len(c.Hosts) > 0 {
			clauses = append(clauses, clause{field: hostField, values: c.Hosts})
		}
		if len(c.Paths) > 0 {
			path := clause{field: pathField, values: c.Paths}
			for _, text := range c.Paths {
				path.patterns = append(path.patterns, compilePattern(text))
			}
			clauses = append(clauses, path)
		}
		for _, h := range c.Headers {
			clauses = append(clauses, clause{field: headerField, header: textproto.CanonicalMIMEHeaderKey(h.Name), values: h.Values})
		}
		all = append(all, clauses)
	}
	return all
}

// attribute returns the name of the clause's attribute in a request description.
func (c *clause) attribute() string {
	if c.field == headerField {
		return api.AttrHeader + strings.ToLower(c.header)
	}
	return [...]string{api.AttrMethod, api.AttrHost, api.AttrPath}[c.field]
}

// Needs returns the attributes that the rule reads, by their names in a request description. The result must not be changed.
func (r *Rule) Needs() []string {
	if r == nil {
		return nil
	}
	return r.needs
}

// Applies reports whether the limit applies to a request. It allocates only for an unusual path or an upper-case host.
func (r *Rule) Applies(req *Request) bool {
	return r == nil || (r.when == nil || anyReaches(r.when, req, uncertain)) && !anyReaches(r.unless, req, yes)
}

// anyReaches reports whether there is a condition whose clauses all have at least the given outcome.
func anyReaches(conditions []condition, req *Request, least outcome) bool {
	for _, c := range conditions {
		if c.firstBelow(req, least) == nil {
			return true
		}
	}
	return false
}

// firstBelow returns the first clause that does not reach the given outcome, or nil.
func (c condition) firstBelow(req *Request, least outcome) *clause {
	for i := range c {
		if c[i].evaluate(req) < least {
			return &c[i]
		}
	}
	return nil
}

func (c *clause) evaluate(req *Request) outcome {
	switch c.field {
	case methodField:
		return c.matchMethod(req.method())
	case hostField:
		o := c.matchHost(req.host())
		if view, ok := req.Attributes.(AppView); ok && o == no && view.AppHost() != "" {
			return min(uncertain, c.matchHost(normalHost(view.AppHost())))
		}
		return o
	case pathField:
		if o := c.matchPath(req); o != no {
			return o
		}
		for i := range req.parseAppPaths() {
			if c.matchPath(&req.appPaths[i]) != no {
				return uncertain
			}
		}
		return no
	}
	return c.matchHeader(req.header(c.header))
}

func (c *clause) matchMethod(method string) outcome {
	for _, value := range c.values {
		if len(value) == len(method) && equal(value, method, true) {
			return outcomeOf(true, value == method)
		}
	}
	return outcomeOf(method == "", false)
}

func (c *clause) matchHost(host string) outcome {
	for _, value := range c.values {
		if value == host || value[0] == '*' && strings.HasSuffix(host, value[1:]) {
			return yes
		}
	}
	return outcomeOf(host == "", false)
}

func (c *clause) matchPath(req *Request) outcome {
	if req.parsePath(); req.ordinary {
		return c.matchReading(req.segments[:req.depth])
	}
	some, all := len(req.readings) == 0, len(req.readings) > 0
	for _, segments := range req.readings {
		o := c.matchReading(segments)
		some, all = some || o != no, all && o == yes
	}
	return outcomeOf(some, all)
}

// matchReading is uncertain if the path matches only when case is ignored.
func (c *clause) matchReading(segments []string) (o outcome) {
	for i := range c.patterns {
		if p := &c.patterns[i]; p.matches(segments, true) {
			if o = uncertain; p.matches(segments, false) {
				return yes
			}
		}
	}
	return o
}

func (c *clause) matchHeader(values []string, known bool) outcome {
	if !known {
		return uncertain
	}
	some, all := false, true
	for _, value := range values {
		ok := value != "" && (len(c.values) == 0 || slices.Contains(c.values, value))
		some, all = some || ok, all && ok
	}
	return outcomeOf(some, all)
}
