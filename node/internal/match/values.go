package match

import (
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/param"
)

// Described is implemented by Attributes that may come from a request description. The query parameters and cookies of any other request are
// in its Target and its Cookie header.
type Described interface {
	Attribute(name string) (values []string, described bool)
}

func (r *Request) attribute(name string) (values []string, described bool) {
	if d, ok := r.Attributes.(Described); ok {
		return d.Attribute(name)
	}
	return nil, false
}

// tally combines the outcomes of a clause for all values that an application may read.
type tally struct {
	*clause
	seen, some, notAll bool
	length             int // of the values so far
}

func (t *tally) add(o outcome) {
	t.seen, t.some, t.notAll = true, t.some || o != no, t.notAll || o != yes
}

// fits counts the length of a value. If it is too much for regular expressions, it makes the result uncertain and returns false.
func (t *tally) fits(value string) bool {
	if t.length += len(value) + 1; t.expressions != nil && t.length > maxValue+1 {
		t.add(uncertain)
		return false
	}
	return true
}

// addUnlikely adds a value that only few servers read. It counts for when, but does not prevent an exemption.
func (t *tally) addUnlikely(value string) { t.some = t.some || t.matchValue(value) != no }

func (t *tally) outcome() outcome {
	if !t.seen {
		return t.matchValue("")
	}
	return outcomeOf(t.some, !t.notAll)
}

func (c *clause) requiresOnlyPresence() bool { return len(c.values)+len(c.expressions) == 0 }

// matchValue matches one value. An empty one stands for a missing one too, because a description does not distinguish them. It never exempts a
// request, and never selects a limit that would then reject the request for lack of a key.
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

// namesProtocol reports whether an Upgrade header offers one of the clause's values. Servers read it as a list, and ignore case.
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

// matchSent matches a value of a query parameter or cookie that the request has. Applications disagree on whether an empty one is present.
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

// matchDescribed matches a parameter in a description, which has the raw pairs only if they are not spelled plainly.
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
	// The pairs were cut, which leaves enough only to tell that a long value is present.
	return outcomeOf(true, o == yes && c.requiresOnlyPresence() && c.matchValues(decoded, true) == yes)
}

func (c *clause) matchQuery(query string) outcome {
	t := tally{clause: c}
	for pair := range strings.SplitSeq(query, "&") {
		if !param.InQuery(pair, c.name) {
			continue
		}
		key, encoded, _ := strings.Cut(pair, "=")
		value, err := url.QueryUnescape(encoded)
		if err != nil || !utf8.ValidString(value) || strings.Contains(pair, ";") || api.Unescape(key) != c.name || !t.fits(value) {
			return uncertain
		}
		t.add(c.matchSent(value))
		if key != c.name && !strings.Contains(c.name, "[") { // only brackets have a reason to be encoded
			t.add(no)
		}
		if strings.Contains(encoded, "+") {
			t.addUnlikely(api.Unescape(encoded))
		}
	}
	if t.seen && param.Truncated(query) {
		return uncertain
	}
	return t.outcome()
}

func (c *clause) matchCookies(headers []string) outcome {
	t := tally{clause: c}
	for _, header := range headers {
		for pair := range strings.SplitSeq(header, ";") {
			if pair = strings.Trim(pair, " \t"); param.InCookie(pair, c.name) && !t.addCookie(pair) {
				return uncertain
			}
		}
	}
	return t.outcome()
}

// addCookie adds the value of a pair as it is, without quotes, and decoded. It returns false if servers may read yet another value.
func (t *tally) addCookie(pair string) bool {
	key, sent, _ := strings.Cut(pair, "=")
	value := sent
	if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
		value = value[1 : len(value)-1]
	}
	if key != t.name || strings.ContainsFunc(value, isCookieSyntax) || !t.fits(value) {
		return false
	}
	if t.add(t.matchSent(value)); value != sent && value != "" {
		t.add(t.matchSent(sent))
	}
	if decoded := api.Unescape(value); decoded != value {
		t.add(t.matchSent(decoded))
	}
	if strings.Contains(value, "+") {
		t.addUnlikely(api.Unescape(strings.ReplaceAll(value, "+", " ")))
	}
	return true
}

// isCookieSyntax reports the characters that RFC 6265 does not allow in a value. Servers drop, split, trim or unescape a value that has one.
func isCookieSyntax(r rune) bool { return r <= ' ' || r >= 0x7f || r == '"' || r == '\\' || r == ',' }
