package match

import (
	"regexp"
	"strings"
)

// If a request target is absolute, or has a fragment or white space, each nested Express router
// passes the rest of it to Node's url.parse. That function treats //user@host as an authority, and
// escapes some characters. The router then removes a prefix of the wrong length, and so serves
// /flats/'/x/lock# as /flats/:id/lock.

// confusesExpress reports whether nested Express routers may misroute target, as described above.
func confusesExpress(target string) bool {
	path, _, _ := strings.Cut(target, "?")
	if !strings.ContainsAny(path, "\"'<>\\^`{|}") && (!strings.Contains(path, "@") || !strings.Contains(path, "//")) {
		return false
	}
	for i := range len(target) {
		if c := target[i]; c <= ' ' || c == '#' || c == 0xA0 { // a no-break space, as Node reads bytes as Latin-1
			return true
		}
	}
	return target[0] != '/'
}

// expressRoutes finds the paths by which Express may route a target, for every way to nest routers.
type expressRoutes struct {
	paths []string
	open  []string // prefixes at which a router strips more than the whole target, so that routing would continue in the query
	seen  map[[2]string]bool
	work  int // bytes processed so far; above maxTotal, the result is incomplete
}

// visit records the paths that a router mounted at prefix may see for target, and recurses into the
// routers that could be nested in it.
func (e *expressRoutes) visit(prefix, target string) {
	state := [2]string{prefix, target}
	if e.work += len(prefix) + len(target); e.seen[state] || e.work > maxTotal {
		return
	}
	e.seen[state] = true
	confused := confusesExpress(target)
	if !confused && target[0] == '/' {
		e.paths = append(e.paths, prefix+cutAtAny(target, "?"))
		return
	}
	path, origin := legacyPath(target), expressOrigin.FindString(target)
	e.paths = append(e.paths, prefix+path)
	origin = strings.TrimSuffix(origin, "/")
	if !confused {
		return
	}
	for end := 2; end <= len(path) && e.work <= maxTotal; end++ {
		if end < len(path) && path[end] != '/' {
			continue
		}
		mount, skipped := prefix+strings.TrimSuffix(path[:end], "/"), len(origin)+end
		if skipped > len(strings.TrimSuffix(target, "#")) {
			e.open = append(e.open, mount)
		}
		rest := origin + target[min(skipped, len(target)):]
		if origin == "" && !strings.HasPrefix(rest, "/") {
			rest = "/" + rest
		}
		e.visit(mount, rest)
	}
}

var (
	expressOrigin   = regexp.MustCompile(`^\w+://[^/]*/`)
	legacyAuthority = regexp.MustCompile(`^(?:\w+://(?:[^/]*@)?|//[^/@][^/]*@)(?:\[[^/]*\]|[^/:]*)(?::\d*(?:/|$))?`)
	legacyEscapes   = strings.NewReplacer(`"`, "%22", "'", "%27", "<", "%3C", ">", "%3E", "^", "%5E", "`", "%60", "{", "%7B", "|", "%7C", "}", "%7D",
		" ", "%20", "\t", "%09")
)

// legacyPath returns the path that url.parse finds in a target. An invalid port becomes its first
// segment.
func legacyPath(target string) string {
	path := convertBackslashes(cutAtAny(target, "?#"))
	authority := strings.TrimSuffix(legacyAuthority.FindString(path), "/")
	return "/" + legacyEscapes.Replace(strings.TrimPrefix(path[len(authority):], "/"))
}
