package match

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// pattern is a compiled path pattern. Matching backtracks only to the last wildcard, both among
// segments and within one, so its time is at most proportional to the length of the pattern times
// that of the path.
type pattern struct {
	head []segment // the segments before the first **, or all segments if there is none
	tail []segment // the segments from the first ** on
}

type segment struct {
	text string
	glob bool // it contains *
}

const anySegments = "**"

func compilePattern(text string) pattern {
	var all []segment
	for _, s := range split(text) {
		all = append(all, segment{s, strings.Contains(s, "*")})
	}
	if i := slices.IndexFunc(all, func(s segment) bool { return s.text == anySegments }); i >= 0 {
		return pattern{all[:i], all[i:]}
	}
	return pattern{head: all}
}

// matches reports whether the segments of a path match. fold ignores case.
func (p *pattern) matches(path []string, fold bool) bool {
	if len(path) < len(p.head) || p.tail == nil && len(path) > len(p.head) {
		return false
	}
	for i := len(p.head) - 1; i >= 0; i-- { // backwards, because the routes of an API share their first segments
		if !p.head[i].matches(path[i], fold) {
			return false
		}
	}
	return len(p.tail) <= 1 || matchTail(p.tail, path[len(p.head):], fold)
}

// matchTail matches a pattern that starts with **.
func matchTail(tail []segment, path []string, fold bool) bool {
	i := 0
	star := 0
	resume := 0
	for j := 0; j < len(path); {
		switch {
		case i < len(tail) && tail[i].text == anySegments:
			star, resume = i, j
			i++
		case i < len(tail) && tail[i].matches(path[j], fold):
			i, j = i+1, j+1
		default: // the last ** takes one more segment
			resume++
			i, j = star+1, resume
		}
	}
	return !slices.ContainsFunc(tail[i:], func(s segment) bool { return s.text != anySegments })
}

func (s *segment) matches(text string, fold bool) bool {
	if s.glob {
		return s.text == "*" || matchGlob(s.text, text, fold)
	}
	return text != "" && equal(s.text, text, fold)
}

func matchGlob(glob, text string, fold bool) bool {
	i := 0
	star := -1
	resume := 0
	for j := 0; j < len(text); {
		_, m := utf8.DecodeRuneInString(glob[i:])
		_, n := utf8.DecodeRuneInString(text[j:])
		switch {
		case m > 0 && glob[i] == '*':
			star, resume = i, j
			i++
		case m > 0 && equal(glob[i:i+m], text[j:j+n], fold):
			i, j = i+m, j+n
		case star < 0:
			return false
		default: // the last * takes one more character
			_, n = utf8.DecodeRuneInString(text[resume:])
			resume += n
			i, j = star+1, resume
		}
	}
	return strings.Trim(glob[i:], "*") == ""
}

// equal compares two non-empty strings, ignoring case if fold is set. It checks the last byte
// first, because most strings differ there, and that is much faster than EqualFold.
func equal(a, b string, fold bool) bool {
	if x, y := a[len(a)-1], b[len(b)-1]; x|y < utf8.RuneSelf && x|0x20 != y|0x20 {
		return false
	}
	return a == b || fold && strings.EqualFold(a, b)
}

// mayContinue reports whether the pattern matches some path that starts with these segments.
func (p *pattern) mayContinue(prefix []string) bool {
	for i := range min(len(prefix), len(p.head)) {
		if !p.head[i].matches(prefix[i], true) {
			return false
		}
	}
	return p.tail != nil || len(prefix) <= len(p.head)
}
