package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
)

func parseCondition(condition string) (Config, string) {
	cfg, warnings, err := Parse("", []byte("limits: [{name: a, key: ip, capacity: 9, window: day, when: "+condition+"}]"))
	if err != nil {
		return cfg, err.Error()
	}
	return cfg, strings.Trim(fmt.Sprint(warnings), "[]")
}

func TestExpressionsQueriesAndCookiesAreRead(t *testing.T) {
	cfg, said := parseCondition(`{host: {matches: [b, a, b]}, path: [/a, {matches: '^/\d'}], header: {A: {matches: "^Bearer "}, B: x}, query: [q, Q], cookie: {s: [x, {matches: z}]}}`)
	want := []crdt.Condition{{HostExpressions: []string{"a", "b"}, Paths: []string{"/a"}, PathExpressions: []string{`^/\d`},
		Headers: []crdt.HeaderCondition{{Name: "a", Expressions: []string{"^Bearer "}}, {Name: "b", Values: []string{"x"}}},
		Query:   []crdt.HeaderCondition{{Name: "Q"}, {Name: "q"}},
		Cookies: []crdt.HeaderCondition{{Name: "s", Values: []string{"x"}, Expressions: []string{"z"}}}}}
	if said != "" || !reflect.DeepEqual(cfg.Limits[0].When, want) {
		t.Errorf("%+v: %s", cfg.Limits, said)
	}
}

func TestAdviceOnPatterns(t *testing.T) {
	for condition, want := range map[string]string{
		`{header: {User-Agent: "*bot*"}}`:       "{matches: 'bot'}",
		`{header: {Authorization: "Bearer *"}}`: "{matches: '^Bearer '}",
		`{header: {User-Agent: "curl/*"}}`:      "{matches: '^curl/'}",
		`{header: {X-User: "*"}}`:               "{matches: '.'}",
		`{query: {a: "bot|crawl"}}`:             "{matches: 'bot|crawl'}",
		`{cookie: {a: "^x"}}`:                   "{matches: '^x'}",
		`{header: {matches: "^x"}}`:             "matches is read as a name",
		`{path: "/api/.*"}`:                     "{matches: '^/api/.*$'}",
		`{path: "/(login|signup)"}`:             "{matches: '^/(login|signup)$'}",
		`{path: "/users/[0-9]+"}`:               "{matches: '^/users/[0-9]+$'}",
		`{path: "/**/*.{js,css}"}`:              `{matches: '^(/.*)?/[^/]*\.(js|css)$'}`,
		`{path: "/users/<id>"}`:                 "use `/users/*`",
		`{path: "^/api"}`:                       "For a regular expression",

		`{header: {matches: bot}}`:                     "matches is read as a name",
		`{path: {matches: '^login$'}}`:                 "starts with a slash",
		`{path: {matches: '^/search\?q='}}`:            "without its query",
		`{path: {matches: '^/a%20b$'}}`:                "without percent-encoding",
		`{host: {matches: '^a.com:8080$'}}`:            "without its port",
		`{header: {A: {matches: /bot/i}}}`:             "delimiters",
		`{method: PSOT}`:                               "did you mean POST?",
		`{method: DELET}`:                              "did you mean DELETE?",
		`{method: posts}`:                              "did you mean POST?",
		`{method: PATCJ}`:                              "did you mean PATCH?",
		`{path: {matches: '^/users/:id$'}}`:            "for any segment",
		`{path: {matches: '/^\/api/'}}`:                "delimiters",
		`{query: {a: {matches: '/^bot$/'}}}`:           "delimiters",
		`{host: {matches: '^https://a\.com'}}`:         "only the host",
		`{host: {matches: '^[a-z]+\.api:[0-9]+$'}}`:    "without its port",
		`{path: /a}, unless: {path: {matches: /live}}`: "anchor it",

		`{method: [PURGE, GET], host: {matches: '^(?:1|2)\.a$'}, path: {matches: [/a, '^/b?$']}}, unless: {path: {matches: '\.css$'}}`: "",

		`{path: {matches: ['^/a/[^\?]+$', '^/a(\?.*)?$', '^/a(/|\?|$)', '^(/api/)?login', '/a[?]b', '/[%]20', '/[:]id', '/api/i']}}`: "",
		`{host: {matches: ['^a\.com(:\d+)?$', '^[^/]+$', '2001:db8::1', 'db8[:]1']}, header: {A: {matches: '[/]bot/i'}}}`:            "",
		`{method: [TRACK, COPY, LOCK, MOVE, LINK, BIND, ACL, PRI, BAN, MERGE, QUERY, REPORT, SEARCH, UPDATE, PROPPATCH]}`:            "",

		`{path: {matches: "(?!a)"}}`:     "no lookaround",
		`{path: {matches: "\bx"}}`:       "single quotes",
		`{path: {matches: ""}}`:          "use 1 to 512 bytes",
		`{path: {matches: "(ab){600}"}}`: "more than 1000 elements",
		`{path: {match: a}}`:             "did you mean matches?",
		`{query: "a b"}`:                 "use 1 to 64 letters",
		"[" + strings.Repeat(`{path: {matches: "a{900}"}}, `, 12) + "]": "more than 10000 elements together",

		`{header: {Accept: ["*/*", "image/*", "text/html, */*;q=0.8", "application/*+json"], Accept-Encoding: "*", If-Match: "*"}}`: "",
		`{header: {A: ["auth0|123", "Mozilla/5.0 (X11; Linux)", "[::1]", "$5", "a+b", "what?"]}, query: {select: "*"}}`:             "",
		`{path: ["/login.*", "/**/.*", "/.env*", "/$metadata", "/Products(1)", "/v1/a:batch", "/c++", "/~ann"]}`:                    "",
	} {
		if _, said := parseCondition(condition); !strings.Contains(said, want) || want == "" && said != "" {
			t.Errorf("%.100s: %q, want %q", condition, said, want)
		}
	}
}
