// Package match decides whether a limit's conditions (when and unless) select an HTTP request.
//
// A clause evaluates to yes, no or uncertain. It is uncertain if the caller did not supply the
// attribute, if the attribute is too large, or if only some of its readings match. A reading is one
// way in which a server may interpret the attribute. An uncertain clause counts as true in a "when"
// condition, and as false in an "unless" condition, so the limit applies in case of doubt.
//
//	match.go     rules and their evaluation
//	request.go   the attributes of a request, each parsed at most once
//	readings.go  the ways in which servers interpret an unusual path
//	express.go   the further paths that nested routers of Express see
//	charset.go   the readings of text that is not UTF-8
//	variants.go  a method, host or target with several values
//	pattern.go   path patterns
//	regexp.go    regular expressions
//	values.go    the values of headers, query parameters and cookies
//	pairs.go     the ways in which servers interpret a query or a Cookie header
//	identity.go  claims, and the client's address
//	count.go     the requests that count_when counts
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
	count        condition // of count_when; may be empty
	all          []*clause
	needs        []string
	readsClaims  bool
}

// condition matches if all of its clauses do.
type condition []clause

// clause is one field of a condition. It matches if one of its values does.
type clause struct {
	field       field
	name        string       // name of a query parameter, cookie or claim, or the canonical name of a header
	attribute   string       // the attribute's name in a request description
	raw         string       // the name in a description of the undecoded query parameter or cookie
	values      []string     // accepted values; without values and expressions, the clause only requires presence
	patterns    []pattern    // the compiled values of a path clause
	expressions []expression // accepted in addition to values
	isKey       bool         // the limit is keyed by the same header, query parameter or cookie

	networks *crdt.Condition // for an address clause, the condition that holds its networks
}

type field uint8

const (
	methodField field = iota
	hostField
	pathField
	headerField
	queryField
	cookieField
	claimField
	addressField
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

// Compile returns the rule of a valid definition, or nil if it has neither conditions nor count_when.
func Compile(d *crdt.Definition) *Rule {
	if !d.Conditional() && d.CountWhen == nil {
		return nil
	}
	_, places := d.KeyNames()
	r := &Rule{when: compile(d.When, places), unless: compile(d.Unless, places)}
	if d.CountWhen != nil {
		r.count = compile([]crdt.Condition{d.CountWhen.Condition}, places)[0]
	}
	for _, c := range slices.Concat(r.count, slices.Concat(r.when...), slices.Concat(r.unless...)) {
		r.all = append(r.all, &c)
		switch c.field {
		case claimField:
			r.readsClaims = true
		case addressField:
			r.needs = append(r.needs, api.AttrPeer, api.AttrHeader+"x-forwarded-for")
		default:
			r.needs = append(r.needs, c.attribute)
		}
	}
	slices.Sort(r.needs)
	r.needs = slices.Compact(r.needs)
	return r
}

// compile returns the clauses of each condition. The parameter places lists the sources of the
// limit's key, such as "query=user,hash".
func compile(conditions []crdt.Condition, places []string) (all []condition) {
	for _, c := range conditions {
		var clauses condition
		if len(c.Methods) > 0 {
			clauses = append(clauses, clause{field: methodField, attribute: api.AttrMethod, values: c.Methods})
		}
		if len(c.Hosts)+len(c.HostExpressions) > 0 {
			clauses = append(clauses, clause{
				field: hostField, attribute: api.AttrHost,
				values: c.Hosts, expressions: compileExpressions(c.HostExpressions, hostField),
			})
		}
		if len(c.Paths)+len(c.PathExpressions) > 0 {
			path := clause{field: pathField, attribute: api.AttrPath, values: c.Paths, expressions: compileExpressions(c.PathExpressions, pathField)}
			for _, text := range c.Paths {
				path.patterns = append(path.patterns, compilePattern(text))
			}
			clauses = append(clauses, path)
		}
		for i, named := range [][]crdt.HeaderCondition{c.Headers, c.Query, c.Cookies} {
			for _, h := range named {
				clauses = append(clauses, compileNamed(headerField+field(i), h, places))
			}
		}
		if len(c.Networks) > 0 {
			clauses = append(clauses, clause{field: addressField, networks: &c})
		}
		for _, h := range c.Claims { // last, so that a token is verified only if the rest matches
			clauses = append(clauses, clause{field: claimField, name: h.Name, values: h.Values, expressions: compileExpressions(h.Expressions, claimField)})
		}
		all = append(all, clauses)
	}
	return all
}

// compileNamed returns the clause for a header, a query parameter or a cookie.
func compileNamed(f field, h crdt.HeaderCondition, places []string) clause {
	prefix := [...]string{headerField: api.AttrHeader, queryField: api.AttrQuery, cookieField: api.AttrCookie}[f]
	c := clause{field: f, name: h.Name, attribute: prefix + h.Name, values: h.Values, expressions: compileExpressions(h.Expressions, f)}
	if f == headerField {
		c.name = textproto.CanonicalMIMEHeaderKey(h.Name)
	} else {
		c.raw = api.AttrRaw + c.attribute
	}
	c.isKey = slices.ContainsFunc(places, func(place string) bool {
		place, _, _ = strings.Cut(place, ",")
		place = strings.Replace(place, "=", ".", 1)
		return place == c.attribute || f == headerField && strings.EqualFold(place, c.attribute)
	})
	return c
}

// Needs returns the attributes that the rule reads, by their names in a request description. Those
// for claims depend on the node's config, and are not included. The result must not be changed.
func (r *Rule) Needs() []string {
	if r == nil {
		return nil
	}
	return r.needs
}

// Applies reports whether the limit applies to a request. It allocates only for an unusual path, an
// upper-case host or an encoded value.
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
	o := c.evaluateSent(req)
	if o == uncertain {
		if variants := req.variantsOf(c.field); variants != nil {
			o = c.matchVariants(variants)
		}
	}
	if o == no && c.matchesAppView(req) {
		return uncertain
	}
	return o
}

// matchesAppView reports whether the clause matches the request as the application's framework sees it.
func (c *clause) matchesAppView(req *Request) bool {
	if c.field == hostField {
		view, ok := req.Attributes.(AppView)
		return ok && view.AppHost() != "" && c.matchHost(normalHost(view.AppHost())) != no
	}
	if c.field == pathField {
		for i := range req.parseAppPaths() {
			if c.matchPath(&req.appPaths[i]) != no {
				return true
			}
		}
	}
	return false
}

// evaluateSent matches the request as it was sent. A method, host or target with several values is
// uncertain.
func (c *clause) evaluateSent(req *Request) outcome {
	switch c.field {
	case methodField:
		return c.matchMethod(req.method())
	case hostField:
		return c.matchHost(req.host())
	case pathField:
		return c.matchPath(req)
	case queryField, cookieField:
		return c.matchParameter(req)
	case claimField:
		return c.matchClaim(req)
	case addressField:
		return c.matchAddress(req)
	}
	return c.matchValues(req.header(c.name))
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
	if host == "" || c.expressions != nil && len(host) > maxValue {
		return uncertain
	}
	return c.matchExpressions(host)
}

func (c *clause) matchPath(req *Request) outcome {
	req.parsePath()
	if req.ordinary {
		return c.matchReading(req.segments[:req.depth], req)
	}
	some, all := len(req.readings) == 0, len(req.readings) > 0
	for _, segments := range req.readings {
		o := c.matchReading(segments, req)
		some, all = some || o != no, all && o == yes
	}
	for _, prefix := range req.open {
		all = false
		some = some || c.expressions != nil || slices.ContainsFunc(c.patterns, func(p pattern) bool { return p.mayContinue(prefix) })
	}
	return outcomeOf(some, all)
}

// matchReading matches one interpretation of a path. The outcome is uncertain if the path matches
// only when case is ignored.
func (c *clause) matchReading(segments []string, req *Request) (o outcome) {
	for i := range c.patterns {
		if p := &c.patterns[i]; p.matches(segments, true) {
			o = uncertain
			if p.matches(segments, false) {
				return yes
			}
		}
	}
	if c.expressions != nil {
		return max(o, c.matchPathExpressions(segments, req.endsInSlash()))
	}
	return o
}
