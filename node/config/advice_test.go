package config

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// adviceCases returns configs that each cause one error or warning. «…» marks the text that a
// snippet from the message replaces, or that is deleted if the message says "remove". If other text
// must be deleted, ‹…› marks it.
func adviceCases() (cases []string) {
	for _, settings := range []string{
		"capacity: 100, «»",
		"capacity: 100, «in_flight: false»",
		"«», refill_rate: 10",
		"«capacity: 3», refill_rate: 11",
		"capacity: «1.500», window: day",
		"capacity: 100, refill_rate: «fast»",
		"capacity: 100, window: «daily»",
		"capacity: 100, window: «1M»",
		"capacity: 100, «», sliding: true",
		"capacity: 100, refill_rate: 10, «sliding: true»",
		"capacity: 100, «window: month», sliding: true",
		"capacity: 100, window: day, sliding: true, «time_zone: UTC»",
		"capacity: 100, window: day, sliding: true, «starts: 17»",
		"capacity: 100, window: day, sliding: true, «warn_below: 5»",
		"capacity: 100, window: day, sliding: true, «sized_by: caller»",
		"capacity: 100, window: day, sliding: true, «backup: {capacity: 1, refill_rate: 1}»",
		"capacity: 100, window: hour, «warn_below: 5»",
		"capacity: 100, refill_rate: 10, «window: day»",
		"capacity: 100, refill_rate: 10, «starts: 17»",
		"capacity: 100, refill_rate: 10, «time_zone: UTC»",
		"capacity: 100, refill_rate: 10, backup: {capacity: 10, «»}",
		"capacity: 100, refill_rate: 10, sized_by: «client»",
		"capacity: 100, window: 5h, «time_zone: Europe/Berln»",
		"capacity: 100, in_flight: true, «counts: tokens»",
		"capacity: 100, in_flight: true, key: ip, «exempt: 10.0.0.0/8»",
	} {
		cases = append(cases, "limits: [{name: a, "+settings+"}]")
	}
	for _, settings := range []string{
		"key: «x-user-id»", "key: «X-User-ID»", "key: «user»", "key: «Authorization»", "key: «Host»", "key: «X-Forwarded-For»",
		"key: «path»", "key: «method»", "key: «user id»", `key: «"123456"»`, "key: «globl»", "key: [ip, «x-user-id»]",
		"key: «{hash: true}»", "key: «{ip: true, path: 1}»", "key: «{header: X-Real-IP}»", "«key: null»",
		"key: [ip, «ip»]", "key: [ip, «global»]", "key: {ip: true, «hash: true»}", "key: {path: 1, «ipv6_prefix: 48»}",
		"key: {path: 1, «ipv4_prefix: 24»}", "when: {ip: «office»}",
		"key: {header: «X Y»}", "key: «{header: Host}»", "key: «{header: X-Forwarded-Host}»", "when: {«header: Upgrade»}", "key: {header: Cookie, «»}",
		"«key: global», ‹exempt: 10.0.0.0/8›", "key: ip, exempt: [«office»]",
		"«counts: cost»", "«counts: null»", "«counts: {input: 1}»", "counts: «Input Tokens»", "counts: «ttl»",
		"when: «[]»", "when: «{}»", "unless: «null»", "when: {method: «GET POST»}", "when: {host: «a.example:80»}", "when: {path: «login»}",
		"when: {path: «/a**»}", `when: {path: «"/a?b"»}`, "when: {path: «/a%2Fb»}", `when: {path: «"/users/:id"»}`, "when: {header: «{}»}",
		"when: {header: «X Y»}", "when: {header: {X-Version: «2»}}", "key: {query: «a b»}", "key: {query: api_key, «»}", "key: {cookie: session, «»}",
		`when: {header: {A: «"*bot*"»}}`, `when: {query: «{matches: "^a"}»}`, "when: {cookie: {a: «{}»}}", `when: {path: «"^/a"»}`, `when: {path: «"/**/*.{js,css}"»}`,
		"lockout: «1M»", "lockout: [1m, «3 M»]", `when: {path: «"/a, /b"»}`, `unless: {path: «"/a,/b"»}`, "count_when: {path: «/a /b»}",
		"when: {method: «PSOT»}", "when: {path: /a, «method: ANY»}", `when: {path: «"/a/{x}/b/<y>"»}`, `when: {path: «"/api/.*"»}`, "when: {header: «{matches: bot}»}",
		"key: {header: X-Access-Token, «»}", "«key: global», count_when: {status: 404}",
		"warn_at: «80»", "warn_at: [50%, «80»]", "warn_at: «[]»",
		"time_zone: «Berlin»", "«starts: 17»", "«sized_by: caller»", "«backup: {capacity: 1, refill_rate: 1}»",
		"on_partition: «maybe»", "shadow: «1»", "ttl: «10»", "«shadw»: true",
	} {
		cases = append(cases, "limits: [{name: a, capacity: 100, window: day, "+settings+"}]")
	}
	for _, section := range []string{
		"«http: 127.0.0.1:8080»", "node: «7»", "trusted_proxies: [«proxy.example»]", "trusted_proxies: [«0.0.0.0/0»]", `trusted_proxies: [«"::/0"»]`,
		`jwt: {secret_env: EDGE_WEBHOOK_SECRET, audience: «"api, web"»}`,
		"keys: {«cost»: {ip: true}}", "keys: {user: «X-User-ID»}", "keys: {user: «ip»}", "keys: {all: «global»}", "keys: {user: «{}»}",
		"«plans: null»", "plans: {p: «null»}", "plans: {p: {«a: null»}}",
		"groups: {g: [a, «a»]}", "plans: {p: {a: {capacity: 5, «refill_rate: 1»}}}",
		"«»\ngossip: {join: [edge-2:7946]}", "version: 1\ngossip: {join: [«edge-2»]}", "gossip: {«encryption: send»}",
		"gossip: {keys: [MDEyMzQ1Njc4OWFiY2RlZg==], encryption: «true»}", "gossip: {«lease: 100ms»}", "gossip: {max_extrapolation: 10s, «»}",
		"gossip: {lease: «3»}", "gossip: {max_extrapolation: «1h»}", "gossip: {forget_after: «1y»}", "gossip: {round: {wan: «0s»}}",
		"persist: {snapshot_every: «10»}", "persist: {kv: {«account_id: x»}}",
		"«»\npersist: {redis: {url: 'redis://redis.example'}}",
		"cluster: a\npersist: {kv: {backend: cloudflare, account_id: x, namespace_id: y, «»}}", "cluster: a\npersist: {redis: {cluster: false, «»}}",
		`api: {token_env: «""»}`, `api: {read_token_env: «""»}`, "api: {require_token: true, «»}",
		"envoy: {domains: {d: [{limit: a, «»}]}}", "envoy: {domains: {d: [{limit: a, match: [{value: v, «»}]}]}}",
		`envoy: {domains: {d: [{limit: a, match: [{key: k, «value: ""»}]}]}}`,
		"envoy: {domains: {d: [{limit: a, match: [{key: k}]}, «{limit: a, match: [{key: k}]}»]}}",
		"groups: {g: [a]}\nenvoy: {domains: {d: [{limit: g, match: [{key: k}], «charge: true»}]}}",
		"envoy: {domains: {d: [{exempt: true, match: [{key: k}], «charge: true»}]}}", "envoy: {domains: {d: [{limit: a, match: [{key: k}], «replaces: b»}]}}",
		`envoy: {domains: {d: [{limit: a, match: [{key: k, «pattern: ""»}]}]}}`, "envoy: {domains: {d: [{limit: a, match: [{key: k, «shared: true»}]}]}}",
		"envoy: {«overrides: a»}", "envoy: {domains: {d: [{limit: a, match: [{key: k}], headers: X-Tier, «»}]}}",
		"jwt: {secret_env: EDGE_WEBHOOK_SECRET, «verified_by: gateway»}", "jwt: {secret_env: EDGE_WEBHOOK_SECRET, header: X-Token, «cookie: session»}",
		"jwt: {secret_env: EDGE_WEBHOOK_SECRET, header: «X Y»}", "jwt: {secret_env: EDGE_WEBHOOK_SECRET, cookie: «a b»}",
		`jwt: {audience: api, issuer: «id.example»}`, `jwt: {issuer: "https://id.example", «»}`,
		`jwt: {issuer: a, audience: b, jwks_url: «"http://id.example"»}`, `jwt: {jwks_url: "https://id.example", audience: b, «»}`,
		"compatibility_level: «1»", "‹compatibility_level: «3»›",
		`jwt: {jwks_url: "https://id.example", issuer: a, «»}`,
		`jwt: {jwks_url: "https://id.example", issuer: a, audience: b, «any_audience: true»}`,
		"webhook: {secret_env: EDGE_WEBHOOK_SECRET, «»}", "webhook: {secret_env: EDGE_WEBHOOK_SECRET, url: «billing.example»}",
		`webhook: {url: "https://a.example", «»}`, `webhook: {url: "https://a.example", secret_env: «whsec_abc»}`,
	} {
		cases = append(cases, oneLimit+section)
	}
	return append(cases,
		"«»",
		"limits: [{name: a, capacity: 1, window: day, key: ip, when: {header: X-Tier}}]\nenvoy: {domains: {d: [{limit: a, match: [{key: remote_address}], «»}]}}",
		"limits: [{name: a, capacity: 1, window: day, key: {header: X-User}}]\nenvoy: {domains: {d: [{limit: a, match: [{key: remote_address}], «»}]}}",
		"limits: [{name: a, capacity: 1, window: day, key: {query: page}}]\nenvoy: {domains: {d: [{limit: a, «match: [{key: remote_address}]»}]}}",
		"jwt: {secret_env: EDGE_WEBHOOK_SECRET}\nlimits: [{name: a, capacity: 1, window: day, key: ip, when: {claim: sub}}]\nenvoy: {domains: {d: [{limit: a, match: [{key: remote_address}], «»}]}}",
		"limits: [{name: a, capacity: 1, window: day, «»}]\nenvoy: {domains: {d: [{limit: a, match: [{key: route}, {key: api_key}]}]}}",
		"jwt: {secret_env: EDGE_WEBHOOK_SECRET}\nlimits: [{name: a, capacity: 1, window: day, key: {claim: 'https://a.example/org'}, «»}]",
		"jwt: {secret_env: EDGE_WEBHOOK_SECRET, issuer: [a, b]}\nlimits: [{name: a, capacity: 1, window: day, key: {claim: sub}, «»}]",
		"limits: [{capacity: 1, window: day, «»}]",
		"limits: [{name: a, capacity: 1, window: day, count_when: «{}»}]", "limits: [{name: a, capacity: «0», window: day, count_when: {status: 404}}]",
		"groups: {g: [a, b]}\nlimits: [{name: a, capacity: 1, window: day}, {name: b, capacity: 9, window: day, lockout: 1h, «»}]",
		"groups: {g: [a, «»]}\nlimits: [{name: a, capacity: 1, window: day}, {name: b, capacity: 9, window: day, count_when: {status: 404}}]",
		"trusted_proxies: [192.0.2.0/24, «»]\nlimits: [{name: a, key: ip, capacity: 9, window: day, count_when: {status: 404}}]",
		"limits: [{name: daily, capacity: 1, window: day}]\nratings: {limit: «dayly»}",
		"limits: [{name: a, capacity: 1, window: day, key: global}]\nplans: {p: {«a: 5»}}",
		"limits: [{name: a, capacity: 9, refill_rate: 1, strict: true, «on_partition: open»}]",
		"limits: [{name: a, capacity: 9, refill_rate: 1, strict: true, «backup: {capacity: 1, refill_rate: 1}»}]",
		"limits: [{name: a, capacity: 0, refill_rate: 1, «sized_by: caller»}]", "limits: [{name: a, capacity: 9, in_flight: true, «lockout: 1m»}]",
		"limits: [{name: a, capacity: 9, window: day, lockout: «[]»}]",
		"limits: [{name: a, capacity: 9, refill_rate: 1, sized_by: caller}]\nplans: {p: {«a: 5»}}",
		`keys: {org: {header: X-Org}, user: {header: X-User}, team: {header: X-Team}}
limits: [{name: a, capacity: 1, window: day, key: org}, {name: b, capacity: 1, window: day, key: [user, team]}]
groups: {g: [a, b]}
envoy: {domains: {d: [{limit: g, match: [{key: tenant}, «»]}]}}`)
}

var (
	replaced   = regexp.MustCompile(`«[^»]*»`)
	removed    = regexp.MustCompile(`‹[^›]*›(, )?`)
	suggestion = regexp.MustCompile("`([^`]+)`|did you mean ([^?]+)\\?")
	command    = regexp.MustCompile("`(openclaw-edge|openssl) [^`]*`")
	unmarked   = strings.NewReplacer("«», ", "", "«", "", "»", "", "‹", "", "›", "")
)

func diagnostics(text string) []string {
	_, all, err := Parse("edge.yaml", []byte(unmarked.Replace(text)))
	if err != nil {
		all = append(all, strings.Split(err.Error(), "\n")...)
	}
	return all
}

// followAdvice returns one config for each fix that the message offers.
func followAdvice(text, message string) (fixed []string) {
	for _, m := range suggestion.FindAllStringSubmatch(message, -1) {
		fixed = append(fixed, replaced.ReplaceAllLiteralString(text, m[1]+m[2]))
	}
	switch {
	case !strings.Contains(message, " remove "):
		return fixed
	case removed.MatchString(text):
		return append(fixed, removed.ReplaceAllString(text, ""))
	}
	return append(fixed, replaced.ReplaceAllString(text, "«»"))
}

func TestFollowingTheAdviceFixesTheConfig(t *testing.T) {
	t.Setenv("CF_API_TOKEN", "token")
	t.Setenv("EDGE_WEBHOOK_SECRET", webhookSecret)
	var messages []string
	for _, text := range adviceCases() {
		got := diagnostics(text)
		if len(got) != 1 {
			t.Errorf("%s\nwant one message, got %q", text, got)
			continue
		}
		messages = append(messages, got[0])
		fixes := followAdvice(text, got[0])
		if len(fixes) == 0 {
			t.Errorf("%s\nno advice in %q", text, got[0])
		}
		for _, fixed := range fixes {
			if left := diagnostics(fixed); len(left) > 0 {
				t.Errorf("%s\nleads to %s\nwhich gets %q", got[0], fixed, left)
			}
		}
	}
	verb := regexp.MustCompile(`%(\.0|\[\d\])?[a-z%]`)
	for _, format := range adviceInSource(t) {
		parts := verb.Split(format, -1)
		for i := range parts {
			parts[i] = regexp.QuoteMeta(parts[i])
		}
		if !slices.ContainsFunc(messages, regexp.MustCompile(strings.Join(parts, ".*")).MatchString) {
			t.Errorf("add a config to adviceCases that produces %q", format)
		}
	}
}

// adviceInSource returns the string literals of this package that offer a snippet, or advise
// removing a setting.
func adviceInSource(t *testing.T) (formats []string) {
	advice := regexp.MustCompile("`.+`| remove it")
	paths, _ := filepath.Glob("*.go")
	for _, path := range paths {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if lit, ok := n.(*ast.BasicLit); ok && lit.Kind == token.STRING {
				text, _ := strconv.Unquote(lit.Value)
				if strings.Contains(text, " ") && advice.MatchString(command.ReplaceAllString(text, "")) {
					formats = append(formats, text)
				}
			}
			return true
		})
	}
	return formats
}
