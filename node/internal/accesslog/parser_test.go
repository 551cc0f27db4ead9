package accesslog

import (
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"
)

const (
	stamp = `[01/Jun/2030:12:00:00 +0200]`
	get   = stamp + ` "GET /a HTTP/1.1" 200 5`
)

// everything returns a Config that reads all attributes, and trusts the proxies in 10.9.0.0/16.
func everything(fields map[string]string) Config {
	return Config{
		Method: true, Host: true, Target: true, Headers: []string{"User-Agent", "Authorization"}, Fields: fields,
		Trusted: []netip.Prefix{netip.MustParsePrefix("10.9.0.0/16")},
	}
}

// summary writes the seconds since 10:00 UTC, the client, the method, the host, the target and the
// headers, with ? for what is unknown.
func summary(e Entry) string {
	words := []string{time.Unix(0, e.Time).Sub(time.Date(2030, 6, 1, 10, 0, 0, 0, time.UTC)).String(), "", e.Method, e.Host, e.Target}
	if e.Client.IsValid() {
		words[1] = e.Client.String()
	}
	for _, h := range e.Headers {
		if h.Known {
			words = append(words, fmt.Sprint(h.Values))
		} else {
			words = append(words, "")
		}
	}
	for i, word := range words {
		if word == "" {
			words[i] = "?"
		}
	}
	return strings.Join(words, " ")
}

func mustParser(t testing.TB, cfg Config) *parser {
	t.Helper()
	p, err := newParser(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

type lineCase struct {
	line, want string
	fields     map[string]string
}

var textCases = []lineCase{
	{line: `192.0.2.1 - - ` + get, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `192.0.2.1 - - ` + get + ` "-" "-"`, want: "0s 192.0.2.1 GET ? /a [] ?"},
	{line: `192.0.2.1 - - ` + get + ` "-" "\"x\" \x41 {y}" 7 "router" 1ms`, want: `0s 192.0.2.1 GET ? /a ["x" A {y}] ?`},
	{line: `192.0.2.1 - - ` + get + ` "-" "Mozil`, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `a.example:443 2001:db8::1 - ann ` + get, want: "0s 2001:db8::1 GET a.example:443 /a ? ?"},
	{line: `10.9.0.1 - - ` + get + ` "-" "-" "192.0.2.9, 192.0.2.1"`, want: "0s 192.0.2.1 GET ? /a [] ?"},
	{line: `192.0.2.1 - - ` + get + ` "-" "-" "192.0.2.9"`, want: "0s 192.0.2.1 GET ? /a [] ?"},
	{line: `10.9.0.1 - - ` + get + ` "-" "-" "a.example"`, want: "0s 10.9.0.1 GET ? /a [] ?"},
	{line: fmt.Sprintf(`{"log":%q,"stream":"stdout"}`, "192.0.2.1 - - "+get+"\n"), want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `192.0.2.1 - ` + get, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `192.0.2.1 ident ann ` + get, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `192.0.2.1 ident - ` + get, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `2030-06-01T10:00:01Z stdout F 192.0.2.1 - - ` + get, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `192.0.2.9, 192.0.2.1, 10.9.0.1 - - ` + get, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `::1 - - ` + get + "\r::1 - - " + get, want: errCR.Error()},
	{line: `unix: - - ` + get, want: "0s ? GET ? /a ? ?"},
	{line: `client.example - - ` + get, want: "0s ? GET ? /a ? ?"},
	{line: `::1 - - ` + stamp + ` "OPTIONS * HTTP/1.0" - -`, want: "0s ::1 OPTIONS ? * ? ?"},
	{line: `192.0.2.1 - - ` + stamp + ` "GET http://a.example?b HTTP/1.0" 200 -`, want: "0s 192.0.2.1 GET a.example http://a.example?b ? ?"},
	{line: `192.0.2.1 - {Ann} Doe ` + get, want: "0s 192.0.2.1 GET ? /a ? [{Ann} Doe]", fields: map[string]string{"Authorization": RemoteUser}},
	{line: `192.0.2.1 - - ` + stamp + ` "\x16\x03\x01 \x02" 400 5`, want: "no HTTP request"},
	{line: `192.0.2.1 - - ` + stamp + ` "t3 12.1.2\n" 400 5`, want: "no HTTP request"},
	{line: `192.0.2.1 - - ` + stamp + ` "-" 408 5`, want: "no HTTP request"},
	{line: `192.0.2.1 - - ` + stamp + ` "" 400 5`, want: "no HTTP request"},
	{line: `192.0.2.1 - - ` + stamp + ` "GET /cut`, want: "no HTTP request"},
	{line: `192.0.2.1 - - [31/Jun/2030:12:00:00 +0200] "GET / HTTP/1.1" 200 5`, want: "no valid time"},
	{line: `192.0.2.1:4711 [01/Jun/2030:12:00:00.127] in app/one 0/0/3 7 -- 1/1/1/1/0 0/0`, want: "unknown format"},
	{line: `[2030-06-01T10:00:00.310Z] "GET / HTTP/2" 204 - 1 0 2 1 "192.0.2.1"`, want: "unknown format"},
	{line: `[pod/web-1/nginx] 192.0.2.1 - - ` + get, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `2030-06-01T10:00:01.5Z 192.0.2.1 - - ` + get, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `web-1  | a.example 192.0.2.1 - - ` + get, want: "0s 192.0.2.1 GET a.example /a ? ?"},
	{line: `192.0.2.1 - - ` + get + ` "-" "-" 7 "router" "http://10.0.0.1" 1ms`, want: "0s 192.0.2.1 GET ? /a ? ?"},
	{line: `10.9.0.1 - - ` + get + ` "-" "x" "192.0.2.66" 7 "router" "http://10.0.0.1" 1ms`, want: "0s 10.9.0.1 GET ? /a [x] ?"},
	{line: `192.0.2.66, 10.9.0.1 - - ` + get + ` "-" "-" "192.0.2.1"`, want: "0s 192.0.2.1 GET ? /a [] ?"},
	{line: `2030/06/01 [error] open() "/x 192.0.2.66 - - ` + get, want: "unknown format"},
	{line: `2030/06/01 [error] open() "/x" 192.0.2.66 - - ` + get, want: "unknown format"},
	{line: `"x\" 192.0.2.66 - x" 192.0.2.1 - - ` + get, want: "unknown format"},
	{line: `"a.example" 192.0.2.1 - - ` + get, want: "0s 192.0.2.1 GET a.example /a ? ?"},
	{line: `10.1.0.1 50000 172.16.0.9 - - ` + get, want: "0s 10.1.0.1 GET ? /a ? ?"},
	{line: `10.1.0.1 unknown 192.0.2.66 - - ` + get, want: "0s 10.1.0.1 GET ? /a ? ?"},
	{line: `[{"msec":1906538400}]`, want: errArray.Error()},
}

var jsonCases = []lineCase{
	{
		line: `{"ts":1906538400.1234567,"request":{"remote_ip":"10.0.0.1","client_ip":"192.0.2.1","method":"GET","host":"h","uri":"/a\u0026","headers":{"User-Agent":["x","y"]}}}`,
		want: "123.4567ms 192.0.2.1 GET h /a& [x y] []",
	},
	{
		line: `{"ts":1906538400,"request":{"remote_ip":"10.9.0.1","uri":"/","headers":{"Authorization":[],"X-Forwarded-For":["192.0.2.1"]}}}`,
		want: "0s 192.0.2.1 ? ? / [] ?",
	},
	{line: `{"ts":1906538400,"request":{"uri":"/","headers":{"Authorization":["REDACTED"]}}}`, want: "0s ? ? ? / [] ?"},
	{line: `{"ts":1906538400,"request":{"uri":"/"}}`, want: "0s ? ? ? / ? ?"},
	{line: `{"ts":1.90653840025e+09,"request":{"uri":"/"}}`, want: "250ms ? ? ? / ? ?"},
	{line: `{"logger":"http.log.error","ts":1906538400,"request":{"uri":"/"}}`, want: "no HTTP request"},
	{
		line: `{"ClientHost":"192.0.2.9,192.0.2.1","RequestHost":"h","RequestMethod":"GET","RequestPath":"/a","StartUTC":"2030-06-01T10:00:00.5Z","request_User-Agent":"x","request_Authorization":"REDACTED","time":"2030-06-01T10:00:09Z"}`,
		want: "500ms 192.0.2.1 GET h /a [x] ?",
	},
	{
		line: `2030-06-01T10:00:09Z stdout F {":authority":"h","downstream_remote_address":"[fd00::1]:80","method":"GET","start_time":"2030-06-01T10:00:00Z","user-agent":null,"x-envoy-origin-path":"/a"}`,
		want: "0s fd00::1 GET h /a [] ?",
	},
	{line: `{"downstream_remote_address":"192.0.2.1:80","method":null,"start_time":"2030-06-01T10:00:00Z"}`, want: "no HTTP request"},
	{
		line: `{"time_local":"01/Jun/2030:12:00:00 +0200","remote_addr":"192.0.2.1","request":"GET /a HTTP/1.1","http_user_agent":"x","http_authorization":""}`,
		want: "0s 192.0.2.1 GET ? /a [x] []",
	},
	{line: `{"msec":"1906538400.250","remote_addr":"192.0.2.1","request":"\u0016\u0003"}`, want: "no HTTP request"},
	{line: `{"time_iso8601":"2030-06-01T10:00:00","remote_addr":"192.0.2.1"}`, want: "no valid time"},
	{
		line:   `{"@t":1906538400250,"c":{"a*":"192.0.2.1"},"http.line":"GET /a HTTP/1.1","user":{"id":7}}`,
		fields: map[string]string{"time": "@t", "ip": "c.a*", "uri": "http.line", "method": "http.line", "Authorization": "user.id"},
		want:   "250ms 192.0.2.1 GET ? /a ? [7]",
	},
	{line: `{"ts":1906538400,"request":{"uri":"/`, want: "invalid JSON"},
}

func TestLinesAreReadAsLogged(t *testing.T) {
	for _, c := range append(textCases, jsonCases...) {
		e, err := mustParser(t, everything(c.fields)).parse(c.line)
		got := summary(e)
		if err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s\ngot  %s\nwant %s", c.line, got, c.want)
		}
	}
}

func FuzzText(f *testing.F) { fuzzLines(f, textCases) }
func FuzzJSON(f *testing.F) { fuzzLines(f, jsonCases) }

// fuzzLines checks that an entry has a usable time, and does not depend on the line before it.
func fuzzLines(f *testing.F, cases []lineCase) {
	for i, c := range cases {
		f.Add(cases[(i+1)%len(cases)].line, c.line, c.fields["Authorization"])
	}
	f.Fuzz(func(t *testing.T, before, line, field string) {
		cfg := everything(map[string]string{"Authorization": field})
		want, wantErr := mustParser(t, cfg).parse(line)
		used := mustParser(t, cfg)
		used.parse(before)
		used.text.traefikKeeps = [2]bool{} // the one thing that a parser learns
		clear(used.json.traefikKeeps)
		got, err := used.parse(line)
		if !reflect.DeepEqual(got, want) || fmt.Sprint(err) != fmt.Sprint(wantErr) {
			t.Errorf("got %v, %v after another line, but %v, %v alone", got, err, want, wantErr)
		}
		if err == nil && got.Time <= 0 {
			t.Errorf("the time is %d", got.Time)
		}
	})
}
