package lane

import (
	"bytes"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// readTarget parses a request line such as "GET /path HTTP/1.1", and reports whether the fast path
// serves it. It allocates one string, which holds both the line and the decoded path.
func (r *request) readTarget(text []byte, paths []string) bool {
	text, ok := bytes.CutSuffix(text, []byte(" HTTP/1.1"))
	if !ok {
		return false
	}
	if r.target != "" && string(text) == r.target {
		return true
	}
	start := bytes.IndexByte(text, ' ') + 1
	switch string(text[:start]) {
	case "GET ":
		r.Method = http.MethodGet
	case "POST ":
		r.Method = http.MethodPost
	default:
		return false
	}
	path, query, hasQuery := bytes.Cut(text[start:], []byte("?"))
	inPath := classesOf(path)
	if (inPath|classesOf(query))&invalid != 0 {
		return false
	}
	var room [512]byte
	all, canonical := text, inPath&escaped == 0
	if inPath&percent != 0 {
		var needed bool
		if all, needed, ok = appendDecoded(append(room[:0], text...), path); !ok {
			return false
		}
		canonical = canonical && needed
	}
	kept := string(all)
	r.target, r.RequestURI = kept[:len(text)], kept[start:len(text)]
	raw := r.RequestURI[:len(path)]
	*r.URL = url.URL{Path: raw, RawQuery: r.target[len(text)-len(query):], ForceQuery: hasQuery && len(query) == 0}
	if inPath&percent != 0 {
		r.URL.Path = kept[len(text):]
	}
	if !canonical { // net/url keeps the raw path only if it would encode the path differently
		r.URL.RawPath = raw
	}
	return slices.ContainsFunc(paths, func(prefix string) bool { return strings.HasPrefix(raw, prefix) })
}

// Bit flags that classify the bytes of a request target. Most bytes have no flag.
const (
	invalid = 1 << iota // a control character or a space
	escaped             // net/url percent-encodes it in a path
	percent
)

var classes = func() (of [256]uint8) {
	for c := range of {
		switch path := string([]byte{'/', byte(c)}); {
		case c <= ' ' || c == 0x7f:
			of[c] = invalid
		case c == '%':
			of[c] = percent
		case (&url.URL{Path: path}).EscapedPath() != path:
			of[c] = escaped
		}
	}
	return of
}()

func classesOf(text []byte) (all uint8) {
	for _, c := range text {
		all |= classes[c]
	}
	return all
}

// appendDecoded appends a path without its percent-encoding. needed reports whether net/url would
// write each of the escapes the same way.
func appendDecoded(b, path []byte) (_ []byte, needed, ok bool) {
	for needed = true; ; {
		i := bytes.IndexByte(path, '%')
		if i < 0 {
			return append(b, path...), needed, true
		}
		if i+2 >= len(path) {
			return nil, false, false
		}
		high, low := hexValue(path[i+1]), hexValue(path[i+2])
		if high|low > 15 {
			return nil, false, false
		}
		c := high<<4 | low
		needed = needed && classes[c] != 0 && path[i+1] < 'a' && path[i+2] < 'a'
		b, path = append(append(b, path[:i]...), c), path[i+3:]
	}
}

// hexValue returns the value of a hexadecimal digit, or 255 if c is not one.
func hexValue(c byte) byte {
	switch lower := c | 0x20; {
	case '0' <= c && c <= '9':
		return c - '0'
	case 'a' <= lower && lower <= 'f':
		return lower - 'a' + 10
	}
	return 255
}
