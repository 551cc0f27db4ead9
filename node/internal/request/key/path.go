package key

import (
	"net/url"
	"slices"
	"strings"
)

// AppendPath appends the first n segments of a request's target, so that all spellings of a
// resource have one key. The path is decoded, and has no query, ;parameters, tabs, line breaks,
// empty segments, "." or "..". A backslash counts as a slash.
func AppendPath(b []byte, uri string, n int) []byte {
	var begins [MaxSegments]int // the offsets in b at which the first n segments begin
	empty, depth := len(b), 0
	for segment := range strings.SplitSeq(decodedPath(uri), "/") {
		switch segment {
		case "", ".":
		case "..":
			depth--
			if depth < 0 {
				depth = 0
			} else if depth < n {
				b = b[:begins[depth]]
			}
		default:
			if depth < n {
				begins[depth] = len(b)
				b = append(append(b, '/'), segment...)
			}
			depth++
		}
	}
	if len(b) == empty {
		b = append(b, '/')
	}
	return b
}

// notInKeys are the characters that AppendPath never returns.
const notInKeys = ";\\\t\n\r"

// URL parsers drop tabs and line breaks, and read a backslash as a slash.
var likeURLParsers = strings.NewReplacer(`\`, "/", "\t", "", "\n", "", "\r", "")

// decodedPath returns the path of a target, without the characters of notInKeys.
func decodedPath(uri string) string {
	path, fragment := uri, false
	if i := strings.IndexAny(uri, "?#"); i >= 0 {
		path, fragment = uri[:i], strings.Contains(uri[i:], "#")
	}
	if _, rest, absolute := strings.Cut(path, "://"); absolute && path[0] != '/' {
		_, path, _ = strings.Cut(rest, "/")
	}
	if !fragment && !strings.ContainsAny(path, "%"+notInKeys) {
		return path
	}
	segments := strings.Split(likeURLParsers.Replace(path), "/")
	var decoded []string
	for i, segment := range segments {
		if fragment && i > 1 && segments[i-1] == "" && strings.Contains(segment, "@") {
			continue // Express reads //user@host as an authority if the target has a fragment
		}
		segment, _, _ = strings.Cut(segment, ";")
		if text, err := url.PathUnescape(segment); err == nil {
			segment = likeURLParsers.Replace(text)
		}
		for part := range strings.SplitSeq(segment, "/") {
			part, _, _ = strings.Cut(part, ";")
			decoded = append(decoded, part)
		}
	}
	return strings.Join(decoded, "/")
}

// isCleanPath reports whether text is a possible result of AppendPath for the given number of segments.
func isCleanPath(text string, segments int) bool {
	rest, ok := strings.CutPrefix(text, "/")
	if !ok || strings.ContainsAny(rest, notInKeys) {
		return false
	}
	parts := strings.Split(rest, "/")
	return rest == "" || len(parts) <= segments && !slices.ContainsFunc(parts, func(p string) bool { return p == "" || p == "." || p == ".." })
}
