package match

import (
	"regexp"
	"strings"
	"sync"
)

// maxValue is how many bytes of a host, or of all values of a header, query parameter or cookie,
// are matched against regular expressions. With more, the clause is uncertain, so that a client
// cannot make matching expensive.
const maxValue = 8192

// expression is a compiled regular expression.
type expression struct {
	source string
	exact  *regexp.Regexp

	// The field loose is a more permissive variant of the field exact. Text that matches only loose
	// has the outcome uncertain. In loose, a dot matches a line feed, which a client could
	// otherwise insert to evade the expression. For a path, it also ignores case; for a value, ^
	// and $ also match at a line feed. It is nil for a host.
	loose *regexp.Regexp
}

func compileExpressions(sources []string, f field) (all []expression) {
	for _, source := range sources {
		e := expression{source: source}
		switch f {
		case hostField:
			e.exact = regexp.MustCompile("(?i)" + source)
		case pathField:
			e.exact, e.loose = regexp.MustCompile(source), regexp.MustCompile("(?is)"+source)
		default:
			e.exact, e.loose = regexp.MustCompile(source), regexp.MustCompile("(?ms)"+source)
		}
		all = append(all, e)
	}
	return all
}

// matchExpressions matches a host or a value.
func (c *clause) matchExpressions(text string) (o outcome) {
	for _, e := range c.expressions {
		if e.exact.MatchString(text) {
			return yes
		}
		if o == no && e.loose != nil && strings.Contains(text, "\n") && e.loose.MatchString(text) {
			o = uncertain
		}
	}
	return o
}

var pathBuffers = sync.Pool{New: func() any { return new([]byte) }}

// matchPathExpressions matches one reading of a path, both with and without a trailing slash. A
// match that needs a slash which the request does not have is only uncertain, or else the
// expression /$ would exempt every path.
func (c *clause) matchPathExpressions(segments []string, endsInSlash bool) (o outcome) {
	buf := pathBuffers.Get().(*[]byte)
	defer pathBuffers.Put(buf)
	*buf = append((*buf)[:0], '/')
	for _, segment := range segments {
		*buf = append(append(*buf, segment...), '/')
	}
	slashed, bare := *buf, (*buf)[:max(1, len(*buf)-1)]
	for _, e := range c.expressions {
		if e.exact.Match(bare) {
			return yes
		}
		withSlash := e.exact.Match(slashed)
		if withSlash && endsInSlash {
			return yes
		}
		if o == no && (withSlash || e.loose.Match(bare) || e.loose.Match(slashed)) {
			o = uncertain
		}
	}
	return o
}

// endsInSlash reports whether the path has a trailing slash. It returns false for a path that comes
// from an AppView. That does no harm, because a match of such a path is at most uncertain.
func (r *Request) endsInSlash() bool {
	if r.Attributes == nil {
		return false
	}
	path, _, _ := strings.Cut(r.Attributes.Target(), "?")
	return strings.HasSuffix(path, "/")
}
