package replay

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
	"unicode/utf16"
)

// hit is a generated request.
type hit struct {
	at               time.Time
	ip, method, path string
}

// traffic returns requests around midnight in New York. A few clients send most of them, they come
// in bursts, and they are up to a minute out of order. Their times are multiples of unit.
func traffic(seed uint64, count int, unit time.Duration) (hits []hit) {
	random := rand.New(rand.NewPCG(seed, 0))
	now := time.Date(2015, 6, 1, 3, 30, 0, 0, time.UTC)
	for range count {
		now = now.Add(time.Duration(random.IntN(400)) * time.Millisecond)
		if random.IntN(200) == 0 {
			now = now.Add(time.Duration(random.IntN(1500)) * time.Second)
		}
		h := hit{at: now.Truncate(unit), method: "GET", path: "/"}
		if random.IntN(10) == 0 {
			h.at = h.at.Add(-time.Duration(random.IntN(60)) * time.Second)
		}
		h.ip = fmt.Sprintf("198.51.100.%d", random.IntN(1+random.IntN(1+random.IntN(200)))*random.IntN(2))
		if random.IntN(4) == 0 {
			h.method, h.path = "POST", []string{"/login", "//login", "/login?next=1", "/other"}[random.IntN(4)]
		}
		hits = append(hits, h)
	}
	return hits
}

const commonTime = "02/Jan/2006:15:04:05 -0700"

func common(h hit) string {
	return fmt.Sprintf(`%s - - [%s] "%s %s HTTP/1.1" 200 -`, h.ip, h.at.In(time.FixedZone("", 3600)).Format(commonTime), h.method, h.path)
}

func combined(h hit) string {
	return common(h) + ` "https://example.com/" "\"Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0"`
}

func caddy(h hit) string {
	return fmt.Sprintf(`{"level":"info","ts":%d.%09d,"logger":"http.log.access","msg":"handled request","request":{"remote_ip":"10.0.0.1","remote_port":"4711",`+
		`"client_ip":%q,"proto":"HTTP/2.0","method":%q,"host":"example.com","uri":%q,"headers":{"Accept":["*/*"],"Cookie":[],"User-Agent":["curl/8.5.0"]}},`+
		`"bytes_read":0,"user_id":"","duration":0.002,"size":512,"status":200,"resp_headers":{"Server":["Caddy"]}}`,
		h.at.Unix(), h.at.Nanosecond(), h.ip, h.method, h.path)
}

// logFormat describes an access log format: the resolution of its timestamps, how it formats a
// request, and a typical line that holds no request.
type logFormat struct {
	unit  time.Duration
	line  func(hit) string
	noise string
}

var logFormats = map[string]logFormat{
	"common":   {time.Second, common, `192.0.2.1 - - [01/Jun/2015:03:30:00 +0000] "-" 408 -`},
	"combined": {time.Second, combined, `192.0.2.1 - - [01/Jun/2015:03:30:00 +0000] "\x16\x03\x01" 400 226 "-" "-"`},
	"virtual host": {time.Second, func(h hit) string { return "example.com:443 " + combined(h) + ` 7 "app@docker" 1ms` },
		`2015/06/01 03:30:00 [error] 31#31: *46 not found, request: "GET / HTTP/1.1"`},
	"caddy": {time.Millisecond, caddy, `{"level":"info","ts":1433129400.5,"msg":"serving initial configuration"}`},
	"traefik": {time.Millisecond, func(h hit) string {
		return fmt.Sprintf(`{"ClientHost":%q,"RequestMethod":%q,"RequestPath":%q,"StartUTC":%q,"time":"2015-06-02T00:00:00Z"}`,
			h.ip, h.method, h.path, h.at.Format(time.RFC3339Nano))
	}, "DEBUG: a plugin's message"},
	"envoy": {time.Millisecond, func(h hit) string {
		return fmt.Sprintf(`2015-06-02T00:00:00Z stdout F {"downstream_remote_address":"%s:4711","method":%q,"start_time":%q,"user-agent":null,"x-envoy-origin-path":%q}`,
			h.ip, h.method, h.at.Format(time.RFC3339Nano), h.path)
	}, `2015-06-02T00:00:00Z stdout F [2015-06-01T03:30:00.310Z] "GET / HTTP/2" 204 - 1 0 2 1 "192.0.2.1"`},
	"nginx": {time.Second, func(h hit) string {
		return fmt.Sprintf(`{"time_local":%q,"remote_addr":%q,"request":"%s %s HTTP/1.1"}`, h.at.Format(commonTime), h.ip, h.method, h.path)
	}, `{"time_local":"01/Jun/2015:03:30:00 +0000","remote_addr":"192.0.2.1","request":""}`},
}

// write returns a log with one line of noise.
func (f logFormat) write(hits []hit) string {
	var b strings.Builder
	for i, h := range hits {
		if i == len(hits)/2 {
			b.WriteString(f.noise + "\n")
		}
		b.WriteString(f.line(h) + "\n")
	}
	return b.String()
}

// savedForms are the ways in which people save a log.
var savedForms = map[string]func(string) string{
	"plain":            func(text string) string { return text },
	"gzip":             gzipped,
	"two gzip members": func(text string) string { return gzipped(text[:len(text)/2]) + gzipped(text[len(text)/2:]) },
	"CRLF":             func(text string) string { return strings.ReplaceAll(text, "\n", "\r\n") },
	"BOM":              func(text string) string { return "\ufeff" + text },
	"no final newline": func(text string) string { return strings.TrimSuffix(text, "\n") },
	"UTF-16": func(text string) string {
		var b []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + text)) {
			b = append(b, byte(unit), byte(unit>>8))
		}
		return string(b)
	},
}

func gzipped(text string) string {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestSpeed)
	if err == nil {
		_, err = w.Write([]byte(text))
	}
	if err := cmp.Or(err, w.Close()); err != nil {
		panic(err)
	}
	return b.String()
}
