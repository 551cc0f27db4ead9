package main

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const jwtSecret = "the-secret-that-signs-the-tests-jwts"

type sharedRule struct {
	Limit, Key string
	Skip       bool
	OnDenied   bool `json:"on_denied"`
}

type sharedStep struct {
	Path    string
	Headers map[string]string
	Want    []int
	Body    string
	Fields  map[string]string
	Members map[string][]string
}

// lacking holds the routes whose scenarios need what the module does not have: Count, Size, or
// ignoring a configured key. The limit of tenant-config is in another file.
var lacking = regexp.MustCompile(`^/(failed|successful|sized|address|tenant-config)/`)

// TestSharedScenarios plays the scenarios of all middleware, which testnet/internal/frameworks
// describes, with that package's limits.
func TestSharedScenarios(t *testing.T) {
	t.Parallel()
	var table struct {
		Routes    map[string][]sharedRule
		Scenarios []struct {
			Name  string
			Only  []string
			Steps []sharedStep
		}
	}
	must(t, json.Unmarshal([]byte(read(t, "node/client/testdata/middleware.json")), &table))
	limits := regexp.MustCompile("limits = `([^`]+)`").FindStringSubmatch(read(t, "testnet/internal/frameworks/frameworks_test.go"))[1]
	c := newInstance(t, limits)
	c.env = []string{"TEST_JWT_SECRET=" + jwtSecret}
	c.run(caddyfile(edge(""), sharedSite(table.Routes, limits))).awaitReady()
	c.cli("plan", "block", "org=blocked", "abuse")
	for i, s := range table.Scenarios {
		if s.Only != nil || lacking.MatchString(s.Steps[0].Path) {
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			visitor := &instance{t: t, site: c.site}
			for _, step := range s.Steps {
				step.play(visitor, i+1)
			}
		})
	}
}

// sharedSite mounts each route whose limits exist.
func sharedSite(routes map[string][]sharedRule, limits string) string {
	site := `handle_errors 403 429 {
		header Content-Type text/plain
		respond {http.response.header.X-RateLimit-Reason} 418
	}
	@counted not header X-Skip *
	@throw query status=throw
	`
	for name, rules := range routes {
		if !regexp.MustCompile(`name: ` + rules[0].Limit + `,| ` + rules[0].Limit + `: \[`).MatchString(limits) {
			continue
		}
		site += "handle_path /" + name + "/* {\nroute {\n"
		for _, r := range rules {
			matcher, options := "*", ""
			if r.Skip {
				matcher = "@counted"
			}
			if r.Key == "number" {
				options += "key {header.X-User}\n"
			}
			if r.OnDenied {
				options += "errors\n"
			}
			site += fmt.Sprintf("openclaw_limit %s %s {\n%s}\n", matcher, r.Limit, options)
		}
		site += "error @throw 500\n" + statusResponses() + "respond ok\n}\n}\n"
	}
	return site
}

func statusResponses() (text string) {
	for _, status := range []int{401, 404, 429, 499, 502} {
		text += fmt.Sprintf("@is%d query status=%[1]d\nrespond @is%[1]d %[1]d\n", status)
	}
	return text
}

func (s *sharedStep) play(c *instance, visitor int) {
	key := fmt.Sprint("key", visitor)
	values := strings.NewReplacer("$K", key, "$N", fmt.Sprint(1000+visitor), "$T", signJWT(key, jwtSecret), "$F", signJWT(key, "another "+jwtSecret))
	header := from(fmt.Sprint("203.0.113.", visitor))
	for name, value := range s.Headers {
		header = append(header, name, values.Replace(value))
	}
	last := c.expect(s.Path, header, s.Want...)
	if !regexp.MustCompile(s.Body).MatchString(last.body) {
		c.t.Errorf("%s: the body is %q, want %q", s.Path, last.body, s.Body)
	}
	for name, want := range s.Fields {
		if got := strings.Join(last.header.Values(name), ", "); !regexp.MustCompile(want).MatchString(got) {
			c.t.Errorf("%s: %s is %q, want %q", s.Path, name, got, want)
		}
	}
	for name, want := range s.Members {
		var got []string
		for _, m := range regexp.MustCompile(`"([^"]*)";`).FindAllStringSubmatch(strings.Join(last.header.Values(name), ", "), -1) {
			got = append(got, m[1])
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			c.t.Errorf("%s: %s names %q, want %q", s.Path, name, got, want)
		}
	}
}

func signJWT(subject, secret string) string {
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"sub":%q,"exp":%d}`, subject, time.Now().Add(time.Hour).Unix()))
	mac := hmac.New(sha256.New, []byte(secret))
	mac.Write([]byte(signed))
	return signed + "." + encode(mac.Sum(nil))
}
