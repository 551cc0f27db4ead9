package accesslog

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

const mainFormat = `$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent "$http_referer" "$http_user_agent"`

var (
	nginxEscapes   = strings.NewReplacer(`"`, `\x22`, `\`, `\x5C`).Replace
	apacheEscapes  = strings.NewReplacer(`"`, `\"`, `\`, `\\`).Replace
	haproxyEscapes = strings.NewReplacer(`"`, "#22", "#", "#23", "{", "#7B", "|", "#7C", "}", "#7D").Replace
	noEscapes      = strings.Clone
	haproxyStamp   = time.Date(2030, 6, 1, 10, 0, 0, 0, time.UTC).Local().Format("[" + haproxyTime + "]")
)

// writers log one request of 192.0.2.1, with the status 404. The client controls the fields USER,
// QUERY, AGENT and HOPS.
var writers = []struct {
	format, line string
	escape       func(string) string
	lacksAgent   bool
	mayReject    bool // the format lets a client make its line ambiguous
}{
	{line: `192.0.2.1 - USER ` + stamp + ` "GET /a?QUERY HTTP/1.1" 404 5 "-" "AGENT"`, escape: nginxEscapes},
	{line: `10.9.0.1 - USER ` + stamp + ` "GET /a?QUERY HTTP/1.1" 404 5 "-" "AGENT" "HOPS, 192.0.2.1"`, escape: apacheEscapes},
	{line: `192.0.2.1 unknown USER ` + stamp + ` "GET /a?QUERY HTTP/1.1" 404 5 "-" "AGENT"`, escape: apacheEscapes},
	{line: `[pod/a/b] 2030-06-01T10:00:01Z 192.0.2.1 - USER ` + stamp + ` "GET /a?QUERY HTTP/1.1" 404 5 "-" "AGENT"`, escape: nginxEscapes},
	{line: `192.0.2.1 - USER ` + stamp + ` "GET /a?QUERY HTTP/1.1" 404 5 "-" "AGENT" 7 "r" "http://b" 1ms`, escape: noEscapes, mayReject: true},
	{
		line:   `lb haproxy[7]: ::ffff:192.0.2.1:4711 ` + haproxyStamp + ` in~ app/one 0/0/0/3/3 404 7 - - ---- 1/1/1/1/0 0/0 {AGENT} "GET /a?QUERY HTTP/1.1"`,
		escape: haproxyEscapes, lacksAgent: true,
	},
	{line: `[2030-06-01T10:00:00.000Z] "GET /a?QUERY HTTP/2" 404 NR 1 0 2 - "HOPS,192.0.2.1" "AGENT" "id" "h" "-"`, escape: noEscapes, mayReject: true},
	{
		line:   `[2030-06-01T10:00:00.000Z] "GET /a?QUERY HTTP/2" 404 - via_upstream - "-" 0 5 2 1 "HOPS" "AGENT" "id" "h" "10.0.0.2:80" out|80||h 10.0.0.1:1 10.0.0.1:80 192.0.2.1:4711 - default`,
		escape: noEscapes, mayReject: true,
	},
	{
		line:   `{"start_time":"2030-06-01T10:00:00Z","method":"GET","path":"/a?QUERY","response_code":404,"user_agent":"AGENT","downstream_remote_address":"10.9.0.1:1","x_forwarded_for":"HOPS,192.0.2.1"}`,
		escape: apacheEscapes,
	},
	{
		line:   `{"ts":1906538400,"request":{"remote_ip":"192.0.2.1","method":"GET","uri":"/a?QUERY","headers":{"user-agent":"AGENT"}},"status":404}`,
		escape: apacheEscapes,
	},
	{
		line:   `{"StartUTC":"2030-06-01T10:00:00Z","ClientHost":"192.0.2.1","RequestMethod":"GET","RequestPath":"/a?QUERY","request_user-agent":"AGENT","DownstreamStatus":404}`,
		escape: apacheEscapes,
	},
	{format: mainFormat, line: `web-1  | 192.0.2.1 - USER ` + stamp + ` "GET /a?QUERY HTTP/1.1" 404 5 "-" "AGENT"`, escape: nginxEscapes},
	{
		format: "log_format x escape=json '{\"t\":$msec,\"r\":\"$request\",'\n  '\"a\":\"$http_user_agent\",\"ip\":\"$remote_addr\",\"s\":$status}';",
		line:   `{"t":1906538400.000,"r":"GET /a?QUERY HTTP/1.1","a":"AGENT","ip":"192.0.2.1","s":404}`, escape: apacheEscapes,
	},
	{
		format: `$time_iso8601|$http_user_agent|$remote_addr|${status}|$remote_user|$request_method $host$request_uri`,
		line:   `2030-06-01T10:00:00Z|AGENT|192.0.2.1|404|USER|GET h/a?QUERY`, escape: nginxEscapes, mayReject: true,
	},
	{
		format: `"$proxy_add_x_forwarded_for" $msec "$request" $status "$http_user_agent"`,
		line:   `"HOPS, 192.0.2.1, 10.9.0.1" 1906538400.000 "GET /a?QUERY HTTP/1.1" 404 "AGENT"`, escape: nginxEscapes,
	},
}

func parseWritten(t *testing.T, writer int, user, query, agent, hops string) (string, Entry, error) {
	w := writers[writer]
	line := strings.NewReplacer("USER", w.escape(user), "QUERY", w.escape(query), "AGENT", w.escape(agent), "HOPS", w.escape(hops)).Replace(w.line)
	cfg := everything(nil)
	cfg.Format, cfg.Status = w.format, true
	e, err := mustParser(t, cfg).parse(line)
	return line, e, err
}

func TestEveryFormatGivesTheSameRequest(t *testing.T) {
	for i, w := range writers {
		line, e, err := parseWritten(t, i, "ann", `b="c"`, "Bot/1 (x)", "192.0.2.9")
		if err != nil {
			t.Errorf("%s: %v", line, err)
			continue
		}
		want := `0s 192.0.2.1 GET ? /a?b="c" [Bot/1 (x)] 404`
		if w.lacksAgent {
			want = strings.Replace(want, "[Bot/1 (x)]", "?", 1)
		}
		e.Host, e.Headers = "", e.Headers[:1]
		if got := fmt.Sprint(summary(e), " ", e.Status); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", line, got, want)
		}
	}
}

func FuzzForgedFields(f *testing.F) {
	for _, forged := range []string{
		`192.0.2.66 - - ` + get + ` "-" "-"`, `x ` + get + ` "`, `192.0.2.66 - x`, `x HTTP/1.1" 200 5 "`, `"200`, `x\`, `x" "192.0.2.66`, `192.0.2.66" "x`,
		`192.0.2.66:1 ` + haproxyStamp + ` a b/c 0/0/0/0/0 200 7 - - ---- 0/0 "GET / HTTP/1.1"`, `x|192.0.2.66|200|x`, `{"msec":1906538400}`,
		`x HTTP/2" 200 - 1 0 2 - "192.0.2.66" "`, `x" a b 10.0.0.1:1 192.0.2.66:1 - x`, `[2030-06-01T10:00:00.000Z] "GET / HTTP/2" 200 - 1 0 2 - "192.0.2.66" "" "" "" "`,
	} {
		f.Add(forged, "x", "x", "x")
		f.Add("x", forged, "x", "x")
		f.Add("x", "x", forged, "x")
		f.Add("x", "x", "x", forged)
	}
	f.Fuzz(func(t *testing.T, user, query, agent, hops string) {
		if strings.ContainsFunc(user+query+agent+hops, func(r rune) bool { return r < ' ' }) || strings.TrimSpace(user) == "" {
			return // no server writes this
		}
		for i, w := range writers {
			line, e, err := parseWritten(t, i, user, query, agent, hops)
			isRight := err == nil && e.Status == 404 && e.Client.String() == "192.0.2.1"
			if !isRight && (!w.mayReject || err == nil && e.Client.IsValid()) {
				t.Errorf("%s\ngot %v, %d, %v", line, e.Client, e.Status, err)
			}
		}
	})
}

func TestBadFormatsAreExplained(t *testing.T) {
	for format, want := range map[string]string{
		"combined":                           "no variables",
		"$remote_addr $status":               "no time",
		"$msec $status$remote_addr":          "nothing separates $status from $remote_addr",
		"log_format x escape=none '$msec x'": "forge",
	} {
		if _, err := NewStream(nil, Config{Format: format}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", format, err, want)
		}
	}
}

func TestALineWithCountlessReadingsIsGivenUp(t *testing.T) {
	p := mustParser(t, Config{Format: "$a $b $c $d $e $msec"})
	if _, err := p.parse(strings.Repeat("x ", 10_000)); !errors.Is(err, errAmbiguous) {
		t.Errorf("got %v", err)
	}
}

func FuzzFormat(f *testing.F) {
	for _, w := range writers {
		f.Add(w.format, w.line)
	}
	f.Fuzz(func(t *testing.T, format, line string) {
		cfg := everything(nil)
		cfg.Format = format
		p, err := newParser(cfg)
		if err != nil {
			return
		}
		if e, err := p.parse(line); err == nil && e.Time <= 0 {
			t.Errorf("the time is %d", e.Time)
		}
	})
}

func BenchmarkParse(b *testing.B) {
	for i, w := range writers {
		b.Run(fmt.Sprint(i), func(b *testing.B) {
			p := mustParser(b, Config{Format: w.format, Method: true, Target: true, Status: true, Peer: true, ForwardedFor: true})
			for b.Loop() {
				p.parse(w.line)
			}
		})
	}
}
