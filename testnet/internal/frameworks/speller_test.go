package frameworks

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
)

// A spelling is the method and the target of a request line.
type spelling struct{ method, target string }

func (s spelling) String() string { return fmt.Sprintf("%s %q", s.method, s.target) }

var (
	protectedPaths = []string{"/login", "/api/v1/token", "/flats/7/lock"} // the last segment names the route

	// Targets that some framework is known to serve. They are part of every sample.
	knownTargets = []string{
		"/login%0A", "/login;a/b", "//a@b/login#", "/api//a@b/v1/token#", "/api///a@b/v1/token?#", "/flats//lock", "/flats/'/x/lock?#",
		"http://h/flats/{/x/lock", "/flats/7/loc%E2%84%AA", "/log\tin", `/public\..\login`, "/public/%2e%2e/login",
	}

	// Text that may mean something to a parser.
	tokens = []string{
		"/", "//", `\`, ".", "..", ";", ";a=b", "#", "?", "@", ":", "*", "%", "+", "&", "'", `"`, "{", "|", "^", "x", "%zz", "%u002f", ".json",
		" ", "\t", "\n", "\r", "\f", "\v", "\x00", "\x1f", "\x7f", "\x85", "\xa0", "\xff", "\xc0\xaf", "\u0085", "\u00a0", "\u2028", "\ufeff", "\uff0f", "é",
	}
	detours  = []string{"/.", "/x/..", "/public/..", "/public/%2e%2E", "/%2e", "/x//..", "/..", "/x/..;", "/;a", "/", "//a@b", "///a:b@c:1", "//h", "/x", `/x\..`}
	prefixes = []string{"http://h", "HTTPS://h:1", "http://a@h", "http://h:x", "http://h;a", "http://[::1]", "http://", "http:", "ftp://h", "x://h", "//h", "//a@b", `/\a@b`, "*", "h"}
	suffixes = []string{"/", "?", "?a=/../b", "#", "#/../x", "?#", "?\xa0", ";", ";a/b", ";/../x", "%0A", "%0D%0A", "%20", "%00", "/.", "/x/.."}
	twins    = map[byte][]string{'k': {"\u212a"}, 's': {"ſ"}, 'i': {"ı", "İ"}, 'l': {"ｌ"}, '/': {`\`, "//", "\uff0f"}, '7': {"", "'", "{{", "..", "a%2Fb", "a;b", `a\b`}}
)

// A speller generates spellings, each one once. It changes the protected paths, and also the
// targets that an application has served, so that it reaches combinations which that application
// accepts.
type speller struct {
	*rand.Rand
	seen   map[spelling]bool
	served map[string][]string // by route, so that all routes get the same share
}

func newSpeller(seed uint64) *speller {
	return &speller{rand.New(rand.NewPCG(seed, 0)), map[spelling]bool{}, map[string][]string{}}
}

func (g *speller) next() (s spelling) {
	if len(g.seen) < len(knownTargets) {
		s = spelling{"POST", knownTargets[len(g.seen)]}
	}
	for s.target == "" || g.seen[s] || slices.Contains(protectedPaths, s.target) {
		s = spelling{"POST", g.pick(protectedPaths)}
		if served := g.served[path.Base(s.target)]; served != nil && g.IntN(3) > 0 {
			s.target = g.pick(served)
		}
		for s.target = g.change(s.target); g.IntN(3) == 0; {
			s.target = g.change(s.target)
		}
		if g.IntN(30) == 0 {
			s.method = g.pick([]string{"post", "Post"})
		}
	}
	g.seen[s] = true
	return s
}

// remember records a spelling that was served. It drops the query, because changes to a long query
// would reveal nothing about paths.
func (g *speller) remember(route string, s spelling) {
	target, _, _ := strings.Cut(s.target, "?")
	if len(target) < 60 && !slices.Contains(g.served[route], target) {
		g.served[route] = append(g.served[route], target)
	}
}

func (g *speller) pick(list []string) string { return list[g.IntN(len(list))] }

// sometimesEncode returns text as it is, or percent-encoded once or twice.
func (g *speller) sometimesEncode(text string) string {
	switch g.IntN(8) {
	case 0, 1, 2:
		return g.encode(text)
	case 3:
		return strings.ReplaceAll(g.encode(text), "%", "%25")
	}
	return text
}

func (g *speller) encode(text string) (encoded string) {
	for _, c := range []byte(text) {
		encoded += fmt.Sprintf(g.pick([]string{"%%%02x", "%%%02X"}), c)
	}
	return encoded
}

// change applies one random change to a target, and never leaves it empty.
func (g *speller) change(target string) string {
	i := g.IntN(len(target))
	before, char, after := target[:i], target[i:i+1], target[i+1:]
	slash := max(0, strings.LastIndexByte(target[:i+1], '/'))
	switch g.IntN(12) {
	case 0, 1:
		return before + g.encode(char) + after
	case 2:
		return before + strings.ToUpper(char) + after
	case 3:
		return before + g.sometimesEncode(g.pick(tokens)) + char + after
	case 4:
		return target[:slash] + g.sometimesEncode(g.pick(tokens)) + target[slash:]
	case 5:
		return target + g.sometimesEncode(g.pick(tokens))
	case 6:
		return target[:slash] + g.pick(detours) + target[slash:]
	case 7:
		return g.pick(prefixes) + target
	case 8, 9:
		return target + g.pick(suffixes)
	}
	for j := i; j < len(target); j++ {
		if others := twins[target[j]]; others != nil && len(target) > 1 {
			return target[:j] + g.sometimesEncode(g.pick(others)) + target[j+1:]
		}
	}
	return target
}
