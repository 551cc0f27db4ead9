package match

import (
	"slices"
	"strings"
	"unicode"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
)

// A path beyond these bounds counts as unknown, so that a client cannot make matching expensive.
const (
	maxPath     = 4096 // bytes
	maxSegments = 128
	maxReadings = 512
	maxTotal    = 32 * maxPath // bytes of all readings
)

// A step is one stage of path normalization. It lists alternative functions, of which each server
// applies one.
type step []func(path string) string

// steps lists the transformations that a path may undergo on its way to a handler. The optional
// steps come both before and after decoding, because a proxy may decode a path that the application
// then cleans, or the other way around.
var steps = []step{
	{keep, cutFragment, cutAtSemicolon},
	{keep, dropLineBreaks},
	{keep, convertBackslashes},
	{keep, cutAuthority},
	{keep, cutParameters},
	{keep, resolveDots, mergeAndResolveDots},
	{api.Unescape, decodeSegments, decodeTwice},
	{keep, key.FromLatin1, decodeOverlong},
	{keep, dropLineBreaks, cutAtControl},
	{keep, convertBackslashes},
	{keep, cutParameters},
	{keep, trimSegments, trimEnd},
	{keep, resolveDots, mergeAndResolveDots},
}

// readingsOf returns the segments of each interpretation of the paths, or nil if there are too many.
func readingsOf(paths []string) (readings [][]string) {
	for _, alternatives := range steps {
		next := make([]string, 0, 4)
		for _, p := range paths {
			for _, apply := range alternatives {
				next = append(next, apply(p))
			}
		}
		slices.Sort(next)
		if paths = slices.Compact(next); len(paths) > maxReadings || totalLength(paths) > maxTotal {
			return nil
		}
	}
	for _, p := range paths {
		readings = append(readings, split(p))
		if strings.Contains(p, "//") { // Fastify serves /flats//lock as /flats/:id/lock
			readings = append(readings, strings.Split(strings.TrimSuffix(p[1:], "/"), "/"))
		}
	}
	if slices.ContainsFunc(readings, func(segments []string) bool { return len(segments) > maxSegments }) {
		return nil
	}
	return readings
}

func totalLength(texts []string) (n int) {
	for _, text := range texts {
		n += len(text)
	}
	return n
}

var lineBreaks = strings.NewReplacer("\t", "", "\n", "", "\r", "")

// dropLineBreaks removes tabs and line breaks, as URL parsers do.
func dropLineBreaks(path string) string { return lineBreaks.Replace(path) }

// cutAtControl truncates a path at the first NUL byte or line break.
func cutAtControl(path string) string { return cutAtAny(path, "\x00\r\n\u2028\u2029") }

func cutAtAny(text, chars string) string {
	if i := strings.IndexAny(text, chars); i >= 0 {
		return text[:i]
	}
	return text
}

func split(path string) []string {
	return strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
}

func keep(path string) string { return path }

func cutFragment(path string) string {
	path, _, _ = strings.Cut(path, "#")
	return path
}

// cutAtSemicolon treats a semicolon as the start of the query, as Fastify does with
// useSemicolonDelimiter.
func cutAtSemicolon(path string) string {
	path, _, _ = strings.Cut(cutFragment(path), ";")
	return path
}

// cutAuthority turns //host/path into /path, as happens in an application that resolves the target
// against a base URL.
func cutAuthority(path string) string {
	if !strings.HasPrefix(path, "//") {
		return path
	}
	_, path, _ = strings.Cut(strings.TrimLeft(path, "/"), "/")
	return "/" + path
}

func convertBackslashes(path string) string { return strings.ReplaceAll(path, `\`, "/") }

// cutParameters removes ;name=value from each segment, as Java servers do.
func cutParameters(path string) string {
	if !strings.Contains(path, ";") {
		return path
	}
	return mapSegments(path, func(segment string) string {
		segment, _, _ = strings.Cut(segment, ";")
		return segment
	})
}

// trimSegments removes the white space around each segment.
func trimSegments(path string) string {
	if !strings.ContainsFunc(path, isSpace) {
		return path
	}
	return mapSegments(path, func(segment string) string { return strings.TrimFunc(segment, isSpace) })
}

// trimEnd removes the white space after a path. For example, $ in Python's regular expressions also
// matches before a final line feed.
func trimEnd(path string) string { return strings.TrimRightFunc(path, isSpace) }

// isSpace reports whether the trim function of some common language removes r.
func isSpace(r rune) bool { return r < ' ' || unicode.IsSpace(r) || r == '\uFEFF' }

// decodeSegments decodes each segment separately, like a server that splits the path before
// decoding it. A slash within a segment stays %2F.
func decodeSegments(path string) string {
	if !strings.Contains(path, "%") {
		return path
	}
	return mapSegments(path, func(segment string) string { return strings.ReplaceAll(api.Unescape(segment), "/", "%2F") })
}

// decodeTwice returns the path that an application sees behind a proxy that forwards the decoded path.
func decodeTwice(path string) string { return api.Unescape(api.Unescape(path)) }

func mapSegments(path string, change func(segment string) string) string {
	segments := strings.Split(path, "/")
	for i := range segments {
		segments[i] = change(segments[i])
	}
	return strings.Join(segments, "/")
}

// resolveDots removes . and .. segments according to RFC 3986, where .. also removes an empty segment.
func resolveDots(path string) string {
	if !strings.Contains(path, "/.") {
		return path
	}
	var kept []string
	for segment := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		switch segment {
		case ".":
		case "..":
			kept = kept[:max(0, len(kept)-1)]
		default:
			kept = append(kept, segment)
		}
	}
	return "/" + strings.Join(kept, "/")
}

func mergeAndResolveDots(path string) string {
	if !strings.Contains(path, "/.") {
		return path
	}
	return resolveDots("/" + strings.Join(split(path), "/"))
}
