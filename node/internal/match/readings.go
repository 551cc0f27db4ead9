package match

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// A path beyond these bounds counts as unknown, so that a client cannot make matching expensive.
const (
	maxPath     = 4096 // bytes
	maxSegments = 128
	maxReadings = 32
)

// A step is a list of alternatives: each server applies one of them.
type step []func(path string) string

// steps is what may happen to a path on its way to a handler. The optional steps come both before and after decoding, because a proxy may
// decode a path that the application then cleans, or the other way around.
var steps = []step{
	{keep, cutFragment},
	{keep, convertBackslashes},
	{keep, cutParameters},
	{keep, resolveDots, mergeAndResolveDots},
	{api.Unescape, decodeSegments},
	{keep, convertBackslashes},
	{keep, cutParameters},
	{keep, resolveDots, mergeAndResolveDots},
}

// readingsOf returns the non-empty segments of each interpretation of a path, or nil if there are too many.
func readingsOf(path string) (readings [][]string) {
	paths := []string{path}
	for _, alternatives := range steps {
		next := make([]string, 0, 4)
		for _, p := range paths {
			for _, apply := range alternatives {
				if q := apply(p); !slices.Contains(next, q) {
					next = append(next, q)
				}
			}
		}
		if paths = next; len(paths) > maxReadings {
			return nil
		}
	}
	for _, p := range paths {
		segments := split(p)
		if len(segments) > maxSegments {
			return nil
		}
		readings = append(readings, segments)
	}
	return readings
}

func split(path string) []string {
	return strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
}

func keep(path string) string { return path }

func cutFragment(path string) string {
	path, _, _ = strings.Cut(path, "#")
	return path
}

func convertBackslashes(path string) string { return strings.ReplaceAll(path, `\`, "/") }

// cutParameters removes ;name=value from each segment, as Java servers do.
func cutParameters(path string) string {
	if !strings.Contains(path, ";") {
		return path
	}
	segments := strings.Split(path, "/")
	for i := range segments {
		segments[i], _, _ = strings.Cut(segments[i], ";")
	}
	return strings.Join(segments, "/")
}

// decodeSegments decodes a path as a server does that splits it first. A slash within a segment stays %2F.
func decodeSegments(path string) string {
	if !strings.Contains(path, "%") {
		return path
	}
	segments := strings.Split(path, "/")
	for i := range segments {
		segments[i] = strings.ReplaceAll(api.Unescape(segments[i]), "/", "%2F")
	}
	return strings.Join(segments, "/")
}

// resolveDots follows RFC 3986, where .. also removes an empty segment.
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
