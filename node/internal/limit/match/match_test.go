package match

import (
	"fmt"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/edge/crdt"
)

type attributes struct {
	method, host, target string
	headers              map[string][]string // nil: unknown
}

func (a *attributes) Method() string { return a.method }
func (a *attributes) Host() string   { return a.host }
func (a *attributes) Target() string { return a.target }
func (a *attributes) Header(name string) ([]string, bool) {
	return a.headers[name], a.headers != nil
}

// judge derives a condition's outcome from its effect as a "when" condition and as an "unless"
// condition.
func judge(t interface{ Errorf(string, ...any) }, c crdt.Condition, a attributes) outcome {
	list, req := []crdt.Condition{c}, &Request{Attributes: &a}
	selects, exempts := Compile(&crdt.Definition{When: list}).Applies(req), !Compile(&crdt.Definition{Unless: list}).Applies(req)
	if exempts && !selects {
		t.Errorf("%+v exempts %+v, but does not select it", c, a)
	}
	return outcomeOf(selects, exempts)
}

func judgePath(t interface{ Errorf(string, ...any) }, pattern, target string) outcome {
	return judge(t, crdt.Condition{Paths: []string{pattern}}, attributes{target: target})
}

func TestPaths(t *testing.T) {
	for pattern, cases := range map[string]map[outcome]string{
		"/login": {
			yes: `/login /login/ /login?a=/../b /%6cogin /l%6Fgin http://a.example/login HTTPS://a:443/login`,
			uncertain: `/LOGIN /%4cogin /./login /public/../login /public/%2e%2e/login /public/..%2flogin /%2flogin /login%2F /login;a=b /login%3Ba /public/..;/login ` +
				`/public\..\login /login%5c /login#a /login/a/.. /login//.. /a//../login /../login /%zz/../%6cogin login http:///login http://a\login ` +
				`//login //a/login /\a/login /login;a/b /%256cogin /login%20 /%C2%A0login /login%0A //a@b/login#`,
			no: `/ /logins /log/in /login/a /a/login /login% /a?/login http://login /users/ann@example.com /files/a%20b /caf%C3%A9 /café /a:b /a;b/login ` +
				`/50%25deals /100%2510 /O'Brien /a|b /a#b /a?q=à /a//b@c http://a/ann@example.com /go/https://example.com/a%2Fb;c`,
		},
		"/public/**": {
			yes:       `/public /public/ /public/a/b /public/a%20b /public/a/../b /public/a;v=1 /public/.well-known /public/a%2Fb /public/` + strings.Repeat("a/", 100),
			uncertain: `/Public/a /public/../login /public/%2E./login /public/..%2Flogin /public/..;/login /public/..\login /login/../public/a /public%2Fa /public//../a /public/#/../../a`,
			no:        `/ /publications /a/public`,
		},
		"/flats/*/lock": {yes: `/flats/7/lock /flats/7/lock/`, uncertain: `/flats//7/lock /flats//lock /flats/a%2Fb/lock /flats/../lock /flats%2F7/lock`, no: `/flats/lock /flats/7/8/lock`},
		"/**/*.php":     {yes: `/a.php /.php /a/b.php/c.php`, uncertain: `/a/B.PHP`, no: `/ /a.php/b /aphp`},
		"/café/é*s":     {yes: `/caf%C3%A9/étés /café/és`, uncertain: `/CAFÉ/Étés /café/éſ /caf%E9/és`, no: `/cafe/és`},
		"/":             {yes: `/ /?a http://a.example`, uncertain: `// /a/..`, no: `/a`},
		"/a":            {uncertain: "/" + strings.Repeat("b", maxPath) + " " + strings.Repeat("/b", maxSegments+1)},
	} {
		for want, targets := range cases {
			for _, target := range strings.Fields(targets) {
				if got := judgePath(t, pattern, target); got != want {
					t.Errorf("%s on %.60s: outcome %d, want %d", pattern, target, got, want)
				}
			}
		}
	}
}

func TestOddTargetsMatchOnlyByAReading(t *testing.T) {
	for want, targets := range map[outcome][]string{
		no: {"/a%0Ab", "/a%00", "/a\tb", "/a%7F", "/a%C2%85", "/a%E2%80%A8", "/a%C0%AF", "/a\xa0", "/a\xc3%A9", "/login%E9", "*", "http://u@h/a", "http://h/'/a",
			"/a//u@h/b#", "/a//u@h/b?#", "/{/a?\xa0", `/a\b#`, "/flats/O'Brien/photos#a", `/a/b%20;c/%2F%E9\d/%2541%0A`},
		uncertain: {"/login%00.png", "/log\tin", "/login\xa0", "/login%85", "/login%C0%AF", "/%E0%81%ACogin", "/flats/%20//lock\xa0", "/flats/'/x/lock#",
			"/flats/''?#a/lock", "http://h/flats/{/xyz/lock", "http://h:x/a", "http://h;x/a", "ftp://h/a", strings.Repeat("/'", 100) + "#"},
		yes: {"/flats/caf%E9/lock", "http://u@h/login"},
	} {
		for _, target := range targets {
			if got := judge(t, crdt.Condition{Paths: []string{"/login", "/flats/*/lock"}}, attributes{target: target}); got != want {
				t.Errorf("%q: outcome %d, want %d", target, got, want)
			}
		}
	}
}

// Express serves /flats/{{?#a/lock as /flats/:id/lock, and middleware describes it as /flats/{{#.
func TestARouteMayContinueInAQueryThatIsNotDescribed(t *testing.T) {
	rule := Compile(&crdt.Definition{When: []crdt.Condition{{Paths: []string{"/flats/*/lock"}}}})
	for path, want := range map[string]bool{"/flats/{{#": true, "/wiki/{{#": false, "/flats/{/photos#": false} {
		if rule.Applies(&Request{Attributes: &described{attributes: attributes{target: path}}}) != want {
			t.Errorf("%s: want %v", path, want)
		}
	}
}

func TestMethodsHostsAndHeaders(t *testing.T) {
	method := crdt.Condition{Methods: []string{"POST", "PUT"}}
	for value, want := range map[string]outcome{"PUT": yes, "post": uncertain, "": uncertain, "GET, POST": uncertain, "GET": no, "GET, GET": no} {
		if got := judge(t, method, attributes{method: value}); got != want {
			t.Errorf("method %q: outcome %d, want %d", value, got, want)
		}
	}
	host := crdt.Condition{Hosts: []string{"*.example.com", "[::1]", "a.test"}}
	for value, want := range map[string]outcome{
		"a.test": yes, "A.Test.:8443": yes, "a.test:": yes, "x.y.example.com": yes, "[::1]": yes, "[::1]:80": yes,
		"": uncertain, "b.test, a.test": uncertain, "b.test@a.test": uncertain, "a.test:80:80": uncertain, "b.test/.example.com": uncertain,
		"b.test, c.test": no, "a.test, a.test": yes, "example.com": no, "badexample.com": no, "b.a.test": no, "[::2]": no,
	} {
		if got := judge(t, host, attributes{host: value}); got != want {
			t.Errorf("host %q: outcome %d, want %d", value, got, want)
		}
	}
	present := crdt.Condition{Headers: []crdt.HeaderCondition{{Name: "x-tier"}}}
	equal := crdt.Condition{Headers: []crdt.HeaderCondition{{Name: "x-tier", Values: []string{"free", "trial"}}}}
	for _, c := range []struct {
		values         []string
		present, equal outcome
	}{
		{nil, no, no}, {[]string{""}, no, no}, {[]string{"free"}, yes, yes}, {[]string{"Free"}, yes, no},
		{[]string{"free", "trial"}, yes, yes}, {[]string{"pro", "free"}, yes, uncertain}, {[]string{"", "pro"}, uncertain, no},
	} {
		a := attributes{headers: map[string][]string{"X-Tier": c.values}}
		if p, e := judge(t, present, a), judge(t, equal, a); p != c.present || e != c.equal {
			t.Errorf("%q: outcomes %d and %d, want %d and %d", c.values, p, e, c.present, c.equal)
		}
	}
	if judge(t, present, attributes{}) != uncertain {
		t.Error("an unknown header is decided")
	}
}

func TestFieldsCombineWithAndAndConditionsWithOr(t *testing.T) {
	rule := Compile(&crdt.Definition{
		When:   []crdt.Condition{{Methods: []string{"POST"}, Paths: []string{"/a"}}, {Paths: []string{"/b"}}},
		Unless: []crdt.Condition{{Headers: []crdt.HeaderCondition{{Name: "x"}, {Name: "y"}}}},
	})
	for request, want := range map[string]bool{"POST /a": true, "GET /a": false, "GET /b": true, "POST /c": false, "GET /b X": true, "GET /b X Y": false} {
		words := strings.Fields(request)
		a := attributes{method: words[0], target: words[1], headers: map[string][]string{}}
		for _, name := range words[2:] {
			a.headers[name] = []string{"1"}
		}
		if rule.Applies(&Request{Attributes: &a}) != want {
			t.Errorf("%s: want %v", request, want)
		}
	}
	if got := fmt.Sprint(rule.Needs()); got != "[header.x header.y method path]" {
		t.Errorf("needs %s", got)
	}
}

func TestPatternsMatchLikeRegularExpressions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pattern := rapid.SliceOfN(rapid.SampledFrom([]string{"**", "*", "a", "é", "a*", "*a", "a*a", "*é*a*"}), 0, 5).Draw(t, "pattern")
		segments := rapid.SliceOfN(rapid.StringMatching(`[aAéÉ]{1,3}`), 0, 6).Draw(t, "path")
		expr, text := "", ""
		for _, s := range pattern {
			expr += strings.NewReplacer("/**", "(/[^/]+)*", "*", "[^/]*").Replace("/" + s)
		}
		for _, s := range segments {
			text += "/" + s
		}
		want := outcomeOf(regexp.MustCompile("(?i)^"+expr+"$").MatchString(text), regexp.MustCompile("^"+expr+"$").MatchString(text))
		if got := judgePath(t, "/"+strings.Join(pattern, "/"), text+"/"); got != want {
			t.Errorf("outcome %d, want %d", got, want)
		}
	})
}

// With exponential backtracking, this test would not end.
func TestManyWildcardsAreCheap(t *testing.T) {
	if judgePath(t, strings.Repeat("/**/a", 40)+"/b", strings.Repeat("/a", maxSegments)) != no ||
		judgePath(t, "/"+strings.Repeat("*a", 100)+"b", "/"+strings.Repeat("a", maxPath-1)) != no {
		t.Error("a pattern matches")
	}
}

// Whatever a target is, the path that a Go server would route must be selected, and no other path
// may exempt it.
func FuzzPath(f *testing.F) {
	for _, seed := range []string{"/login", "//a/../%6cogin/", "/public/%2e%2e/login", `/a;b\..#`, "http://a/public/x"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, target string) {
		public := judgePath(t, "/public/**", target)
		u, err := url.ParseRequestURI(target)
		if err != nil {
			return
		}
		routed := path.Clean("/" + u.Path)
		if public == yes && !strings.HasPrefix(routed+"/", "/public/") {
			t.Errorf("%q is exempt, but is routed to %q", target, routed)
		}
		if crdt.CheckPath(routed) == nil && judgePath(t, routed, target) == no {
			t.Errorf("%q evades %q", target, routed)
		}
	})
}
