// Package param finds the pairs of a query or a Cookie header that some application may read as a
// given parameter. Conditions interpret these pairs, and middleware sends them to the node. The
// JavaScript and Python clients follow the same rules: see client/testdata/parameters.json.
package param

import (
	"regexp"
	"strconv"
	"strings"
)

// MaxRaw is the length in bytes at which RawQuery and RawCookies truncate their result.
const MaxRaw = 1024

// maxPairs is the number of query pairs after which Node.js and PHP stop reading.
const maxPairs = 1000

// InQuery reports whether a pair of a query, which is the text between two &, may set the
// parameter. A semicolon or # may also end a pair.
func InQuery(pair, name string) bool { return inPair(pair, name, ";#") }

// InCookie reports whether a pair of a Cookie header, which is the text between two semicolons, may
// set the cookie. Some servers also split at a comma or a space.
func InCookie(pair, name string) bool { return inPair(pair, name, ", \t") }

func inPair(pair, name, separators string) bool {
	if key, _, _ := strings.Cut(pair, "="); IsAlias(key, name) {
		return true
	}
	for {
		end := strings.IndexAny(pair, separators)
		if end < 0 {
			return false
		}
		pair = pair[end+1:]
		if end = strings.IndexAny(pair, separators); end < 0 {
			end = len(pair)
		}
		if key, _, assigned := strings.Cut(pair[:end], "="); assigned && IsAlias(key, name) {
			return true
		}
	}
}

// IsAlias reports whether some framework would read the undecoded key as name. ASP.NET ignores
// case; qs, Rack and PHP read q[], q[a] or [q] as q; PHP reads a dot, a space or a bracket as an
// underscore; and several remove white space.
func IsAlias(key, name string) bool {
	name = strings.TrimSuffix(name, "[]")
	for matched := 0; key != ""; {
		var c byte
		switch c, key = next(key); {
		case matched == len(name):
			return isPadding(c)
		case fold(c) == fold(name[matched]) && (matched > 0 || !isPadding(c)):
			matched++
			if matched == len(name) && key == "" {
				return true
			}
		case matched > 0 || !isPadding(c):
			return false
		}
	}
	return false
}

// next decodes the first byte of form-encoded text.
func next(text string) (c byte, rest string) {
	if text[0] == '+' {
		return ' ', text[1:]
	}
	if text[0] == '%' && len(text) >= 3 {
		if n, err := strconv.ParseUint(text[1:3], 16, 8); err == nil {
			return byte(n), text[3:]
		}
	}
	return text[0], text[1:]
}

// isPadding reports whether some framework ignores c before a parameter's name, or ends the name at c.
func isPadding(c byte) bool {
	visibleASCII := ' ' < c && c < 0x7f
	return !visibleASCII || c == '[' || c == ']' || c == '#'
}

func fold(c byte) byte {
	switch {
	case 'A' <= c && c <= 'Z':
		return c | 0x20
	case c == ' ' || c == '.' || c == '[':
		return '_'
	}
	return c
}

// Truncated reports whether some servers read only a part of a query.
func Truncated(query string) bool {
	return strings.Contains(query, "#") || strings.Count(query, "&") >= maxPairs
}

// RawQuery returns a query with only the pairs that may set the parameter. unusual is false if all
// of them are spelled plainly, so that their decoded values are enough to evaluate a condition.
func RawQuery(query, name string) (raw string, unusual bool) {
	var pairs []string
	for pair := range strings.SplitSeq(query, "&") {
		if InQuery(pair, name) {
			pairs = append(pairs, pair)
		}
	}
	if pairs != nil && Truncated(query) {
		pairs = append([]string{"#"}, pairs...) // so that Truncated is also true for the result
	}
	return join(pairs, "&", name)
}

// RawCookies is RawQuery for Cookie headers.
func RawCookies(headers []string, name string) (raw string, unusual bool) {
	var pairs []string
	for pair := range strings.SplitSeq(strings.Join(headers, ";"), ";") {
		if pair = strings.Trim(pair, " \t"); InCookie(pair, name) {
			pairs = append(pairs, pair)
		}
	}
	return join(pairs, ";", name)
}

var plainValue = regexp.MustCompile(`^[\w.~-]+$`)

func join(pairs []string, separator, name string) (raw string, unusual bool) {
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		unusual = unusual || key != name || !plainValue.MatchString(value)
	}
	raw = strings.Join(pairs, separator)
	return raw[:min(len(raw), MaxRaw)], unusual
}
