package replay

import (
	"fmt"
	"strings"
	"testing"
)

const banConfig = `
trusted_proxies: [10.9.0.0/16]
limits:
  - {name: per-ip, key: ip, capacity: 3, refill_rate: 1/h}
  - {name: guesses, key: ip, capacity: 2, refill_rate: 1/h, lockout: 1h, exempt: [192.0.2.9], count_when: {path: /login, status: 401}}
  - {name: trap, key: ip, capacity: 1, window: day, count_when: {path: /trap}}
  - {name: stubborn, key: ip, capacity: 2, refill_rate: 1/h, count_when: {denied_by: per-ip}}
groups: {site: [per-ip, guesses, trap, stubborn]}`

func responses(n int, ip, path, status string) string {
	return strings.Repeat(fmt.Sprintf(`%s - - [01/Jun/2030:12:00:00 +0000] "GET %s HTTP/1.1" %s 5`+"\n", ip, path, status), n)
}

func TestBansArePredicted(t *testing.T) {
	log := responses(2, "192.0.2.1", "/login", "401") + // banned by its last line
		responses(1, "192.0.2.2", "/trap", "404") + responses(1, "192.0.2.2", "/", "200") +
		responses(3, "192.0.2.3", "/", "200") + responses(3, "192.0.2.3", "/login", "401") + // per-ip denies the guesses
		responses(3, "192.0.2.4", "/login", "200") + responses(3, "192.0.2.9", "/login", "401") +
		responses(6, "10.9.0.1", "/trap", "404")
	for limit, want := range map[string]string{
		"site":     "guesses [{192.0.2.1 0}] 3; stubborn [{192.0.2.3 1}] 3; trap [{192.0.2.2 1}] 2; ",
		"":         "guesses [{192.0.2.3 1} {192.0.2.1 0}] 3; stubborn [{192.0.2.3 1}] 3; trap [{192.0.2.2 1}] 2; ",
		"stubborn": "stubborn [{192.0.2.3 1}] 3; ",
	} {
		got := ""
		for _, l := range mustRun(t, banConfig, Options{Limit: limit}, log).Limits {
			if l.BannedKeys != nil && *l.BannedKeys == len(l.Top) {
				got += fmt.Sprintf("%s %v %d; ", l.Limit, l.Top, l.Needed.Max)
			}
		}
		if got != want {
			t.Errorf("--limit %q:\ngot  %s\nwant %s", limit, got, want)
		}
	}
}

func TestABanSaysWhatTheLogLacks(t *testing.T) {
	for _, c := range []struct{ cfg, want string }{
		{banConfig, "guesses: 2 unknown: the log lacks the response's status"},
		{strings.Replace(banConfig, "capacity: 3,", "capacity: 3, when: {host: a.example},", 1), "stubborn: 2 unknown: it counts the denials of per-ip, but the log lacks the host"},
	} {
		if got := strings.Join(mustRun(t, c.cfg, Options{}, responses(2, "192.0.2.1", "/login", "-")).Warnings, "\n"); !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}

func TestARedactedHeaderIsOnlyPresent(t *testing.T) {
	const cfg = `limits:
  - {name: key, key: {header: Authorization, hash: true}, capacity: 1, window: day, count_when: {header: Authorization}}
  - {name: presence, key: ip, capacity: 1, window: day, count_when: {header: Authorization}}
  - {name: value, key: ip, capacity: 1, window: day, count_when: {header: {Authorization: {matches: .}}}}`
	for _, log := range []string{
		`{"msec":1906538400,"remote_addr":"192.0.2.1","http_authorization":"REDACTED"}`,
		`{"ts":1906538400,"request":{"remote_ip":"192.0.2.1","headers":{"Authorization":[]}}}`,
		`{"ts":1906538400,"request":{"remote_ip":"192.0.2.1","headers":{"Authorization":["REDACTED"]}}}`,
		`{"time":1906538400,"ClientHost":"192.0.2.1","request_Authorization":"REDACTED"}` + "\n" + `{"time":1906538400,"ClientHost":"192.0.2.2"}`,
	} {
		r := mustRun(t, cfg, Options{}, log)
		if l := r.Limits[1]; len(l.Top) != 1 || l.Unknown != 0 {
			t.Errorf("%s: got %+v, want one ban", log, l)
		}
		for _, name := range []string{"key", "value"} {
			if want := name + ": 1 unknown: the log lacks the header Authorization"; !strings.Contains(fmt.Sprint(r.Warnings), want) {
				t.Errorf("%s: got %q, want %s", log, r.Warnings, want)
			}
		}
	}
}

func TestAGroupsTotalCountsEachRequestOnce(t *testing.T) {
	r := mustRun(t, banConfig, Options{Limit: "site"}, responses(7, "192.0.2.1", "/", "200"))
	if r.Group == nil || *r.Group != (GroupReport{Name: "site", Requests: 7, Denied: 4}) {
		t.Errorf("got %+v", r.Group)
	}
}

func TestCrawlersDoNotLowerTheSuggestion(t *testing.T) {
	for _, c := range []struct{ crawls, people, want int }{{1, 6, 15}, {2, 6, 15}, {1, 2, 1}} {
		var log strings.Builder
		for i := range 1000 {
			log.WriteString(responses(c.crawls, fmt.Sprintf("198.18.%d.%d", i/250, i%250), "/", "200"))
		}
		for i := range c.people {
			log.WriteString(responses(15, fmt.Sprint("192.0.2.", i), "/", "200"))
		}
		r := mustRun(t, "limits: [{name: a, key: ip, capacity: 20, window: hour}]", Options{}, log.String())
		l := r.Limits[0]
		if l.Suggested != int64(c.want) || l.Needed.P99 != int64(c.crawls) || !strings.Contains(fmt.Sprint(r.Warnings), "suggest") {
			t.Errorf("%+v: got %+v, %q", c, l, r.Warnings)
		}
	}
}
