package match

import (
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/request/param"
)

// matchQuery matches the clause against every value that a server may read for its parameter from a
// raw query.
func (c *clause) matchQuery(query string) outcome {
	t := tally{clause: c}
	for pair := range strings.SplitSeq(query, "&") {
		if !param.InQuery(pair, c.name) {
			continue
		}
		key, encoded, _ := strings.Cut(pair, "=")
		value, err := url.QueryUnescape(encoded)
		if err != nil {
			value = encoded
		}
		switch {
		case !t.fits(value):
			return uncertain
		case err != nil || strings.ContainsAny(pair, ";#") || api.Unescape(key) != c.name:
			t.addIrregular(pair, queryReadings, ";", "#", ";#")
			continue
		}
		t.addText(value)
		if key != c.name && !strings.Contains(c.name, "[") { // the name is needlessly percent-encoded, so a server may not recognize it
			t.add(no)
		}
		if strings.Contains(encoded, "+") {
			t.addUnlikely(api.Unescape(encoded))
		}
		if !utf8.ValidString(value) { // the qs and Hono libraries keep a value that they cannot decode
			t.addText(strings.ReplaceAll(encoded, "+", " "))
		}
	}
	if t.seen && param.Truncated(query) {
		t.add(c.matchValue(""))
	}
	return t.outcome()
}

// addText adds the outcomes for a value as it is and, if it is not valid UTF-8, as Latin-1 and as
// overlong UTF-8.
func (t *tally) addText(value string) {
	t.add(t.matchSent(value))
	if latin1 := key.FromLatin1(value); latin1 != value {
		t.add(t.matchSent(latin1))
		t.add(t.matchSent(decodeOverlong(value)))
	}
}

// addIrregular adds the outcomes for a pair on which servers disagree: some ignore it, some read it
// whole, and some split it at one of the sets of separators.
func (t *tally) addIrregular(pair string, readings func(sent string) []string, separators ...string) {
	t.add(t.matchValue(""))
	var values []string
	for _, piece := range piecesOf(pair, separators) {
		key, sent, _ := strings.Cut(piece, "=")
		if !param.IsAlias(key, t.name) {
			continue
		}
		values = append(values, readings(sent)...)
		if !strings.Contains(api.Unescape(key), "[") {
			continue
		}
		if t.requiresOnlyPresence() { // q[]= is a list, which is not empty
			t.add(uncertain)
		}
		if at := endOfIndex.FindStringIndex(piece); at != nil {
			values = append(values, readings(piece[at[1]:])...)
		}
	}
	for _, value := range distinct(values) {
		t.addText(value)
	}
}

// piecesOf returns a pair whole, and split at each of the sets of separators.
func piecesOf(pair string, separators []string) []string {
	pieces := []string{pair}
	for _, set := range separators {
		pieces = append(pieces, strings.FieldsFunc(pair, func(r rune) bool { return strings.ContainsRune(set, r) })...)
	}
	return distinct(pieces)
}

// endOfIndex matches the position at which the qs library splits a pair such as q[a=b]=c.
var endOfIndex = regexp.MustCompile(`(?i)(\]|%5D)=`)

func distinct(texts []string) []string {
	slices.Sort(texts)
	return slices.Compact(texts)
}

// queryReadings returns the values that servers may read for an encoded query value: decoded with
// and without + as a space, and undecoded if a strict decoder would reject it.
func queryReadings(sent string) []string {
	spaced := strings.ReplaceAll(sent, "+", " ")
	values := []string{api.Unescape(spaced), api.Unescape(sent)}
	if value, err := url.QueryUnescape(sent); err != nil || !utf8.ValidString(value) {
		values = append(values, spaced)
	}
	return values
}

func (c *clause) matchCookies(headers []string) outcome {
	t := tally{clause: c}
	for _, header := range headers {
		for pair := range strings.SplitSeq(header, ";") {
			if pair = strings.Trim(pair, " \t"); param.InCookie(pair, c.name) {
				t.addCookie(pair)
			}
		}
	}
	return t.outcome()
}

var cookieSeparators = []string{",", " \t", ", \t"}

// IrregularCookies returns the values that servers may read for a cookie from pairs with another
// spelling of its name, with invalid syntax, or with a plus sign, which some decode as a space.
func IrregularCookies(headers []string, name string) (values []string) {
	for _, header := range headers {
		for pair := range strings.SplitSeq(header, ";") {
			pair = strings.Trim(pair, " \t")
			if !param.InCookie(pair, name) {
				continue
			}
			if key, sent, _ := strings.Cut(pair, "="); key == name && !strings.ContainsFunc(unquote(sent), isCookieSyntax) {
				if strings.Contains(sent, "+") {
					values = append(values, api.Unescape(strings.ReplaceAll(unquote(sent), "+", " ")))
				}
				continue
			}
			for _, piece := range piecesOf(pair, cookieSeparators) {
				if key, sent, _ := strings.Cut(piece, "="); param.IsAlias(key, name) {
					values = append(values, cookieReadings(sent)...)
				}
			}
		}
	}
	return distinct(values)
}

// addCookie adds the outcomes for the value of a cookie pair: as sent, without quotes, and
// percent-decoded.
func (t *tally) addCookie(pair string) {
	key, sent, _ := strings.Cut(pair, "=")
	value := unquote(sent)
	if !t.fits(value) {
		return
	}
	if key != t.name || strings.ContainsFunc(value, isCookieSyntax) {
		t.addIrregular(pair, cookieReadings, cookieSeparators...)
		// After an unclosed quote, Werkzeug continues the value into the following pairs, which
		// middleware does not send to the node.
		if openQuote.MatchString(sent) && (t.expressions != nil || strings.Contains(strings.Join(t.values, ""), ";")) {
			t.add(uncertain)
		}
		return
	}
	t.add(t.matchSent(value))
	if value != sent && value != "" {
		t.add(t.matchSent(sent))
	}
	if decoded := api.Unescape(value); decoded != value {
		t.addText(decoded)
	}
	if strings.Contains(value, "+") {
		t.addUnlikely(api.Unescape(strings.ReplaceAll(value, "+", " ")))
	}
}

// isCookieSyntax reports whether RFC 6265 forbids r in a cookie value. Servers drop, split, trim or
// unescape a value with such a character.
func isCookieSyntax(r rune) bool {
	visibleASCII := ' ' < r && r < 0x7f
	return !visibleASCII || r == '"' || r == '\\' || r == ','
}

func unquote(value string) string {
	if len(value) >= 2 && value[0] == '"' && value[len(value)-1] == '"' {
		return value[1 : len(value)-1]
	}
	return value
}

var (
	openQuote       = regexp.MustCompile(`^\s*"([^"\\]|\\.)*\\?$`)
	backslashEscape = regexp.MustCompile(`\\([0-3][0-7][0-7]|.)`)
)

// cookieReadings returns the values that servers may read for a cookie value that RFC 6265 does not
// allow.
func cookieReadings(sent string) (values []string) {
	trimmed := strings.TrimFunc(key.FromLatin1(sent), isSpace)
	forms := []string{sent, trimmed, cutAtAny(trimmed, ", \t")}
	if inner, quoted := strings.CutPrefix(trimmed, `"`); quoted && inner != "" {
		bare := inner[:len(inner)-1] // some versions of Node's cookie package remove the last character, even if it is not a quote
		forms = append(forms, bare, cutAtAny(inner, `"`), backslashEscape.ReplaceAllStringFunc(bare, unescapeBackslash))
	}
	for _, form := range distinct(forms) {
		values = append(append(values, form), queryReadings(form)...)
	}
	return values
}

// unescapeBackslash decodes \" or \042, as Python's cookie parsers do.
func unescapeBackslash(escape string) string {
	if n, err := strconv.ParseUint(escape[1:], 8, 8); err == nil && len(escape) == 4 {
		return string([]byte{byte(n)})
	}
	return escape[1:]
}
