package replay

import (
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
)

const testTop = 5

func parseConfig(t testing.TB, text string) config.Config {
	t.Helper()
	cfg, warnings, err := config.Parse("edge.yaml", []byte(text))
	if err != nil {
		t.Fatal(err, warnings)
	}
	return cfg
}

func run(t *testing.T, cfg string, o Options, logs ...string) (*Report, error) {
	t.Helper()
	o.Top = testTop
	for i, text := range logs {
		o.Logs = append(o.Logs, Log{fmt.Sprint("log", i+1), strings.NewReader(text)})
	}
	return Run(t.Context(), parseConfig(t, cfg), o)
}

func mustRun(t *testing.T, cfg string, o Options, logs ...string) *Report {
	t.Helper()
	r, err := run(t, cfg, o, logs...)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// requestsAt returns a request from an address at each of the seconds.
func requestsAt(ip string, seconds ...int) (log string) {
	for _, s := range seconds {
		log += fmt.Sprintf(`%s - ann [01/Jun/2030:12:00:%02d +0000] "GET /a?k=1 HTTP/1.1" 200 5`+"\n", ip, s)
	}
	return log
}

func counts(r *Report) string {
	var all []string
	for _, l := range r.Limits {
		all = append(all, fmt.Sprintf("%s %d/%d unknown %d needs %d", l.Limit, l.Denied, l.Requests, l.Unknown, l.Needed.Max))
	}
	return strings.Join(all, "; ")
}

func TestSettingsOfALimit(t *testing.T) {
	const decided, unknown = "a 2/3 unknown 0 needs 3", "a 0/0 unknown 3 needs 0"
	for settings, want := range map[string]string{
		"capacity: 1, window: hour, key: {query: k}":                                  decided,
		"capacity: 1, window: hour, key: {header: X-User}":                            decided,
		"capacity: 1, window: lifetime, key: ip, when: {query: k}":                    decided,
		"capacity: 0, window: hour, key: ip":                                          "a 3/3 unknown 0 needs 3",
		"capacity: unlimited, window: hour, key: ip":                                  "a 0/3 unknown 0 needs 3",
		"capacity: 1, refill_rate: 1, key: ip":                                        "a 1/3 unknown 0 needs 2",
		"capacity: 1, refill_rate: 1, key: ip, lockout: 1m":                           "a 2/3 unknown 0 needs 2",
		"capacity: 1, window: hour, key: ip, exempt: [192.0.2.0/24]":                  "a 0/3 unknown 0 needs 0",
		"capacity: 1, window: hour, key: {header: X-Other}, when: {path: /elsewhere}": "a 0/0 unknown 0 needs 0",
		"capacity: 1, window: hour":                                                   unknown,
		"capacity: 1, window: hour, key: {query: other}":                              unknown,
		"capacity: 1, window: hour, key: {header: X-Other}":                           unknown,
		"capacity: 1, window: hour, key: {cookie: sid, hash: false}":                  unknown,
		"capacity: 1, window: hour, key: ip, when: {host: example.com}":               unknown,
		"capacity: 1, window: hour, key: ip, unless: {header: X-Other}":               unknown,
		"capacity: 1, window: hour, key: ip, counts: tokens":                          unknown,
		"capacity: 1, in_flight: true, key: ip":                                       unknown,
	} {
		o := Options{Fields: map[string]string{"X-User": "remote_user"}}
		if got := counts(mustRun(t, "limits: [{name: a, "+settings+"}]", o, requestsAt("192.0.2.1", 0, 0, 5))); got != want {
			t.Errorf("%s: got %s, want %s", settings, got, want)
		}
	}
}

// A node allows a take that is a few milliseconds early, so such a take needs no more capacity.
func TestNeededAgreesWithTheDecisionOnAnEarlyTake(t *testing.T) {
	const line = `{"msec":%s,"remote_addr":"192.0.2.1"}` + "\n"
	for second, want := range map[string]string{"1906538400.970": "a 0/2 unknown 0 needs 1", "1906538400.950": "a 1/2 unknown 0 needs 2"} {
		log := fmt.Sprintf(line+line, "1906538400", second)
		if got := counts(mustRun(t, "limits: [{name: a, key: ip, capacity: 1, refill_rate: 1}]", Options{}, log)); got != want {
			t.Errorf("at %s: got %s, want %s", second, got, want)
		}
	}
}

func TestAGroupIsPlayedWithoutItsUnknownLimits(t *testing.T) {
	const cfg = `
limits:
  - {name: a, key: ip, capacity: 1, window: hour, when: {header: X-Bot}}
  - {name: b, key: ip, capacity: 2, window: hour}
groups: {site: [a, b]}`
	got := counts(mustRun(t, cfg, Options{Limit: "site"}, requestsAt("192.0.2.1", 0, 1, 2)))
	if want := "a 0/0 unknown 3 needs 0; b 1/3 unknown 0 needs 3"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAChainDoesNotSpendTheQuotaThatIsPlayedAlone(t *testing.T) {
	const cfg = `
limits:
  - {name: a, key: ip, capacity: 1, window: day, then: b}
  - {name: b, key: ip, capacity: 2, window: month}`
	got := counts(mustRun(t, cfg, Options{}, requestsAt("192.0.2.1", 0, 1, 2, 3)))
	if want := "a 1/4 unknown 0 needs 4; b 2/4 unknown 0 needs 4"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWarnings(t *testing.T) {
	const quick, slow = "limits: [{name: a, key: ip, capacity: 1, refill_rate: 1/10s}]", "limits: [{name: a, key: ip, capacity: 1, refill_rate: 1/11s}]"
	public := requestsAt("192.0.2.1", 0, 0)
	for _, c := range []struct {
		cfg  string
		logs []string
		want string
	}{
		{slow, []string{public, ""}, ""},
		{quick, []string{public}, "whole seconds"},
		{quick, []string{`{"msec":"1906538400.250","remote_addr":"192.0.2.1"}`}, ""},
		{slow, []string{requestsAt("10.0.0.1", 0, 0)}, "10.0.0.1, is private"},
		{slow, []string{requestsAt("::1", 0, 0)}, "is private"},
		{slow, []string{requestsAt("127.0.0.1", 0)}, "the client is a trusted proxy in 1 of"},
		{slow, []string{strings.ReplaceAll(public, "GET", "OPTIONS")}, "OPTIONS requests were counted (2)"},
		{strings.Replace(slow, "key: ip", "key: ip, when: {header: Referer}", 1), []string{strings.ReplaceAll(public, "\n", ` "-" "x"`+"\n")}, "no request in the log has the header Referer"},
		{slow, []string{requestsAt("unix:", 0)}, "--field ip=FIELD"},
		{referenceConfig, []string{strings.ReplaceAll(public, "2030", "1995")}, "daily: 2 unknown: a node has no windows"},
		{slow, []string{public, "something else\n"}, "no line of log2 has a request; replay reads the common"},
		{slow, []string{public + strings.ReplaceAll(public, ":12:", ":11:")}, "line 3, which is 1h0m0s behind"},
	} {
		got := strings.Join(mustRun(t, c.cfg, Options{}, c.logs...).Warnings, "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%q: got %q, want %q", c.logs, got, c.want)
		}
	}
}

func TestALogWithoutRequestsNamesTheFormats(t *testing.T) {
	for _, log := range []string{"", "\n", `192.0.2.1:4711 [01/Jun/2030:12:00:00.127] in~ app/one 200 "GET / HTTP/1.1"`} {
		_, err := run(t, referenceConfig, Options{}, log)
		if err == nil || !strings.Contains(err.Error(), "Caddy, Traefik, Envoy Gateway") {
			t.Errorf("%q: got %v", log, err)
		}
	}
}

func TestSecretsAndControlCharactersAreNotShown(t *testing.T) {
	const cfg = "limits: [{name: a, key: {header: X-Api-Key, hash: true}, capacity: 1, window: hour}]"
	request := `{"msec":1906538400,"remote_addr":"192.0.2.1","http_x_api_key":"hunter2","account":{"id":"hunter2"},"remote_user":"hunter2"}` + "\n"
	for _, c := range []struct{ field, line string }{
		{"", `{"http_x_api_key":"hunter2","request":`},
		{"", `GET /a?%6bey=hunter2 HTTP/1.1`},
		{"", `Authorization: Basic hunter2`},
		{"", "\x1b[2J \u009b2J"},
		{"account.id", `{"account":{"id":"hunter2"}}`},
		{"remote_user", `192.0.2.1 - hunter2 [01/Jun/2030:12:00:00 +0000] "-" 408 5`},
	} {
		var o Options
		if c.field != "" {
			o.Fields = map[string]string{"X-Api-Key": c.field}
		}
		r := mustRun(t, cfg, o, request+request+c.line)
		shown := fmt.Sprint(r)
		if strings.Contains(shown, "hunter2") || strings.ContainsAny(shown, "\x1b\u009b") {
			t.Errorf("%q: the report shows %q", c.line, shown)
		}
		if len(r.SkippedLines) != 1 || r.Limits[0].Denied != 1 {
			t.Errorf("%q: got %s", c.line, shown)
		}
	}
}
