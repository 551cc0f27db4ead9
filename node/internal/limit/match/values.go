package match

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/request/param"
)

// Described is implemented by Attributes that may come from a request description, in which
// middleware sends the node selected attributes by name. For a description, Attribute returns the
// values of the named attribute. For any other request, it returns values only for a method, host
// or path that has several conflicting ones; query parameters and cookies are then read from Target
// and the Cookie header.
type Described interface {
	Attribute(name string) (values []string, described bool)
}

func (r *Request) attribute(name string) (values []string, described bool) {
	if d, ok := r.Attributes.(Described); ok {
		return d.Attribute(name)
	}
	return nil, false
}

// tally combines the outcomes of a clause for all values that an application may read. The outcome
// is "yes" if all values match, "no" if none does, and otherwise "uncertain".
type tally struct {
	*clause
	seen, some, notAll bool
	length             int // total bytes of the values so far
}

func (t *tally) add(o outcome) {
	t.seen = true
	t.some = t.some || o != no
	t.notAll = t.notAll || o != yes
}

// fits adds the length of a value to the total. If the clause has regular expressions and the total
// exceeds maxValue, it makes the result uncertain and returns false.
func (t *tally) fits(value string) bool {
	if t.length += len(value) + 1; t.expressions != nil && t.length > maxValue+1 {
		t.add(uncertain)
		return false
	}
	return true
}

// addUnlikely adds a value that few servers would read. The value can satisfy a "when" condition,
// but does not prevent an exemption by an "unless" condition.
func (t *tally) addUnlikely(value string) { t.some = t.some || t.matchValue(value) != no }

func (t *tally) outcome() outcome {
	if !t.seen {
		return t.matchValue("")
	}
	return outcomeOf(t.some, !t.notAll)
}

func (c *clause) requiresOnlyPresence() bool { return len(c.values)+len(c.expressions) == 0 }

// matchValue matches one value. An empty value also stands for a missing one, because middleware's
// description of a request does not distinguish them. An empty value never exempts a request, and
// never selects a limit that would then reject the request for lack of a key.
func (c *clause) matchValue(value string) outcome {
	switch {
	case value == "" && c.isKey:
		return no
	case value == "":
		return min(uncertain, c.matchExpressions(""))
	case c.requiresOnlyPresence() || slices.Contains(c.values, value):
		return yes
	case c.field == headerField && c.name == "Upgrade" && c.namesProtocol(value):
		return max(uncertain, c.matchExpressions(value))
	}
	return c.matchExpressions(value)
}

// namesProtocol reports whether an Upgrade header offers one of the clause's values. Servers read
// it as a list, and ignore case.
func (c *clause) namesProtocol(header string) bool {
	for protocol := range strings.SplitSeq(header, ",") {
		if slices.ContainsFunc(c.values, func(value string) bool { return strings.EqualFold(value, strings.TrimSpace(protocol)) }) {
			return true
		}
	}
	return false
}

// matchValues matches the values of a header, or the decoded ones in a description.
func (c *clause) matchValues(values []string, known bool) outcome {
	if !known {
		return uncertain
	}
	t := tally{clause: c}
	for _, value := range values {
		if t.fits(value) {
			t.add(c.matchValue(value))
		}
	}
	return t.outcome()
}

// matchSent matches a value of a query parameter or cookie that the request has. Applications
// disagree on whether an empty one is present.
func (c *clause) matchSent(value string) outcome {
	if value == "" && c.requiresOnlyPresence() && !c.isKey {
		return uncertain
	}
	return c.matchValue(value)
}

func (c *clause) parameterIsKnown(req *Request) bool {
	if values, described := req.attribute(c.attribute); described {
		return values != nil
	}
	if c.field == queryField {
		return req.Attributes.Target() != ""
	}
	_, known := req.header("Cookie")
	return known
}

// matchParameter matches a query parameter or a cookie.
func (c *clause) matchParameter(req *Request) outcome {
	if !c.parameterIsKnown(req) {
		return uncertain
	}
	if values, described := req.attribute(c.attribute); described {
		raw, _ := req.attribute(c.raw)
		return c.matchDescribed(values, raw)
	}
	if c.field == queryField {
		_, query, _ := strings.Cut(req.Attributes.Target(), "?")
		return c.matchQuery(query)
	}
	headers, _ := req.header("Cookie")
	return c.matchCookies(headers)
}

// matchDescribed matches a query parameter or cookie in a request description. raw holds the
// undecoded pairs, which middleware sends only if their spelling is unusual.
func (c *clause) matchDescribed(decoded, raw []string) (o outcome) {
	switch {
	case raw == nil:
		return c.matchValues(decoded, true)
	case c.field == queryField:
		o = c.matchQuery(raw[0])
	default:
		o = c.matchCookies(raw)
	}
	if len(raw[0]) < param.MaxRaw {
		return o
	}
	// The raw pairs were truncated at MaxRaw, so only a clause that merely requires presence can
	// still be certain.
	return outcomeOf(true, o == yes && c.requiresOnlyPresence() && c.matchValues(decoded, true) == yes)
}
