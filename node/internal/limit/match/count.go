package match

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// Counts reports whether a request to which the limit applies matches the condition of its
// count_when. An ambiguous attribute matches, as under "when". But if the caller has not supplied
// an attribute that any condition reads, the request does not count, because a ban would be a
// guess. req.Attributes may be nil.
func Counts(r *Rule, req *Request) bool {
	if req.Attributes == nil {
		return len(r.all) == 0
	}
	lacks := func(c *clause) bool { return !c.isSupplied(req) }
	return r.count.firstBelow(asCounted(req), uncertain) == nil && !slices.ContainsFunc(r.all, lacks)
}

// Rewritten is implemented by Attributes whose AppView may have a path that the server chose, and
// not the client.
type Rewritten interface {
	CountedPath() string // replaces the paths of the AppView in count_when; "": they stay
}

// asCounted returns req as count_when sees it.
func asCounted(req *Request) *Request {
	view, ok := req.Attributes.(Rewritten)
	if !ok || view.CountedPath() == "" {
		return req
	}
	paths := []Request{{hasPath: true}}
	paths[0].setPath(view.CountedPath(), true)
	return &Request{Attributes: req.Attributes, hasAppPaths: true, appPaths: paths}
}

// PresenceOnly returns the attributes of the headers whose presence a limit tests, and whose values
// it does not read. r may be nil.
func PresenceOnly(r *Rule) (attributes []string) {
	for _, attribute := range r.Needs() {
		reads := func(c *clause) bool { return c.field == headerField && c.attribute == attribute }
		readsValue := func(c *clause) bool { return reads(c) && (c.isKey || !c.requiresOnlyPresence()) }
		if slices.ContainsFunc(r.all, reads) && !slices.ContainsFunc(r.all, readsValue) {
			attributes = append(attributes, attribute)
		}
	}
	return attributes
}

// CountsInWords says which requests a limit counts, as in "responses with the status 404". r is the
// limit's rule.
func CountsInWords(r *Rule, c *crdt.CountWhen) string {
	words := "allowed requests"
	switch {
	case c.DeniedBy != nil:
		words = "denials by " + strings.Join(c.DeniedBy, " or ")
	case c.Statuses != nil:
		words = "responses with the status " + strings.Join(c.Statuses, " or ")
	}
	if len(r.count) > 0 {
		words += " if " + inWords([]condition{r.count})[0]
	}
	return words
}

// isSupplied reports whether the caller has supplied the clause's attribute, in however odd a form.
func (c *clause) isSupplied(req *Request) bool {
	hasValues := func(attribute string) bool {
		values, _ := req.attribute(attribute)
		return len(values) > 0
	}
	switch c.field {
	case methodField:
		return req.Attributes.Method() != "" || hasValues(api.AttrMethod)
	case hostField:
		return req.Attributes.Host() != "" || hasValues(api.AttrHost)
	case pathField:
		return req.Attributes.Target() != "" || hasValues(api.AttrPath)
	case headerField:
		_, known := req.header(c.name)
		return known
	case claimField:
		claims, ok := req.Attributes.(Claims)
		_, known := req.claim(c.name)
		return known || ok && claims.RepeatsToken()
	case addressField:
		address, _ := req.client()
		return address.IsValid()
	}
	_, described := req.attribute(api.AttrPath)
	return c.parameterIsKnown(req) || c.field == queryField && !described && hasValues(api.AttrPath)
}
