package match

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Explain returns the reasons for the result of Applies, with one sentence for each condition that
// contributes to it.
func (r *Rule) Explain(req *Request) []string {
	if r == nil || r.when == nil && r.unless == nil {
		return []string{"the limit has no conditions"}
	}
	when, selected := explain("when", r.when, req, uncertain)
	if r.when != nil && !selected {
		return when
	}
	unless, excluded := explain("unless", r.unless, req, yes)
	if excluded {
		return unless
	}
	return append(when, unless...)
}

// Conditions returns a readable description of each of the rule's when and unless conditions.
func (r *Rule) Conditions() (when, unless []string) {
	if r == nil {
		return nil, nil
	}
	return inWords(r.when), inWords(r.unless)
}

func inWords(conditions []condition) (all []string) {
	for _, c := range conditions {
		clauses := make([]string, len(c))
		for i := range c {
			subject, want := c[i].words()
			clauses[i] = subject + " is " + want
		}
		all = append(all, strings.Join(clauses, " and "))
	}
	return all
}

// words returns readable descriptions of the attribute that a clause tests, and of the values that
// it accepts.
func (c *clause) words() (subject, want string) {
	if c.field == addressField {
		return "ip", networksInWords(c.networks.Networks)
	}
	subject = c.attribute
	if c.name != "" {
		subject = [...]string{headerField: "header ", queryField: "query parameter ", cookieField: "cookie ", claimField: "claim "}[c.field] + c.name
	}
	alternatives := slices.Clone(c.values)
	for _, e := range c.expressions {
		alternatives = append(alternatives, "matched by "+e.source)
	}
	return subject, cmp.Or(strings.Join(alternatives, " or "), "present")
}

// explain describes the first condition that matches, or else why each one fails.
func explain(setting string, conditions []condition, req *Request, least outcome) (reasons []string, matched bool) {
	for i, c := range conditions {
		name := setting
		if len(conditions) > 1 {
			name = fmt.Sprintf("%s[%d]", setting, i)
		}
		if failed := c.firstBelow(req, least); failed != nil {
			reasons = append(reasons, name+" does not match: "+failed.describe(req))
			continue
		}
		clauses := make([]string, len(c))
		for j := range c {
			clauses[j] = c[j].describe(req)
		}
		return []string{name + " matches: " + strings.Join(clauses, ", and ")}, true
	}
	return reasons, false
}

// describe states the outcome of a clause. It does not repeat the request's values, which may be
// credentials.
func (c *clause) describe(req *Request) string {
	subject, want := c.words()
	known := false
	switch c.field {
	case methodField:
		known = req.method() != ""
	case hostField:
		known = req.host() != ""
	case pathField:
		req.parsePath()
		known = req.ordinary || req.readings != nil
	case headerField:
		_, known = req.header(c.name)
	case claimField:
		_, known = req.claim(c.name)
	case addressField:
		address, _ := req.client()
		known = address.IsValid()
	default:
		known = c.parameterIsKnown(req)
	}
	switch o := c.evaluate(req); {
	case !known && req.variantsOf(c.field) == nil:
		return subject + " is unknown"
	case o == uncertain && c.field == addressField:
		return subject + " is " + want + ", but sends X-Forwarded-For without being in trusted_proxies"
	case o == uncertain:
		return subject + " is " + want + " in only some interpretations"
	case o == no:
		return subject + " is not " + want
	}
	return subject + " is " + want
}
