package httpapi_test

import (
	"fmt"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// startRoutes starts a node with two groups. "all" has 64 limits with conditions of all kinds, and
// "two" has the two that match routeHeaders.
func startRoutes(t testing.TB) harness.Running {
	conditions := []string{
		"{method: [GET, POST], path: /api/v1/resource%d/**}",
		"{method: POST, path: /api/v1/flats/*/action%d}",
		"{host: tenant%d.example.com}",
		"{path: /api/**, header: {X-Tier: tier%d}}",
	}
	const limit = "  - {name: %s, key: %s, capacity: 1000000000000, refill_rate: 1000000, when: %s}\n"
	yaml := "limits:\n" + fmt.Sprintf(limit, "lock", "ip", "{method: POST, path: /api/v1/flats/*/lock}") + fmt.Sprintf(limit, "members", "{header: X-User-ID}", "{header: X-User-ID}")
	names := []string{"lock", "members"}
	for i := len(names); i < crdt.MaxGroupSize; i++ {
		names = append(names, fmt.Sprint("route", i))
		yaml += fmt.Sprintf(limit, names[i], "ip", fmt.Sprintf(conditions[i%len(conditions)], i))
	}
	file, _, err := config.Parse("", []byte(yaml+"groups: {two: [lock, members], all: ["+strings.Join(names, ", ")+"]}"))
	if err != nil {
		t.Fatal(err)
	}
	cfg := fixture.Config(t)
	cfg.Limits = file.Limits
	return harness.StartNode(t, cfg)
}

const routeHeaders = "X-Forwarded-For: 203.0.113.7\r\nX-Forwarded-Host: www.example.com\r\nX-Forwarded-Method: POST\r\n" +
	"X-Forwarded-Uri: /api/v1/flats/7/lock?a=1\r\nX-User-ID: ann\r\nX-Tier: tier00\r\n"

func TestSkippedLimitsAllocateNothing(t *testing.T) {
	s, err := harness.NewServer(startRoutes(t).Node)
	if err != nil {
		t.Fatal(err)
	}
	allocations := func(group string) float64 {
		r, w := httptest.NewRequest("GET", "/v1/check/"+group, nil), httptest.NewRecorder()
		for line := range strings.Lines(routeHeaders) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			r.Header.Set(name, value)
		}
		least := 1e9 // the race detector makes pools drop values at random
		for range 50 {
			least = min(least, testing.AllocsPerRun(1, func() { s.ServeHTTP(w, r) }))
		}
		//lint:ignore SA1008 the header is sent with this spelling
		if policies := strings.Join(w.Header()["RateLimit-Policy"], ""); w.Code != 200 || strings.Count(policies, ";q=") != 2 { //nolint:staticcheck // as above
			t.Errorf("%s: %d %s", group, w.Code, policies)
		}
		return least
	}
	if all, two := allocations("all"), allocations("two"); all != two {
		t.Errorf("%v allocations with 62 skipped limits, and %v without", all, two)
	}
}

// BenchmarkCheckWithSkippedLimits reports the cost of a check on a group of 64 limits of which two
// match, divided by that of a check on a group of those two. Both go through the node's listener in
// alternating turns. The client runs in the same process, and its share of the time is removed: it
// is estimated as half of what a round trip to a trivial server takes, as both ends then make the
// same system calls.
//
//	go test -run - -bench CheckWithSkipped -benchtime 5s -cpu 1 ./node/internal/frontend/httpapi
func BenchmarkCheckWithSkippedLimits(b *testing.B) {
	const rounds = 10
	address := startRoutes(b).HTTPAddr
	turns := []struct {
		address, group string
	}{{address, "two"}, {address, "all"}, {trivialServer(b), "two"}}
	spent := make([][]float64, len(turns))
	var conns [][]net.Conn
	for _, turn := range turns {
		conns = append(conns, dial(b, turn.address))
	}
	for i := 0; b.Loop(); i++ {
		for j := range turns {
			k := (i + j) % len(turns)
			began := time.Now()
			ask(b, conns[k], "GET /v1/check/"+turns[k].group+" HTTP/1.1\r\nHost: bench\r\n"+routeHeaders+"\r\n", rounds)
			spent[k] = append(spent[k], float64(time.Since(began))/float64(rounds*len(conns[k])))
		}
	}
	median := func(k int) float64 {
		slices.Sort(spent[k])
		return spent[k][len(spent[k])/2]
	}
	two, all := median(0)-median(2)/2, median(1)-median(2)/2
	b.ReportMetric(all/two, "ratio")
	b.ReportMetric(two, "ns/two")
	b.ReportMetric(all, "ns/all")
	b.ReportMetric(0, "ns/op")
}

// trivialServer answers each read with a fixed response.
func trivialServer(b *testing.B) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { l.Close() })
	serve := func(conn net.Conn) {
		defer conn.Close()
		in, out := make([]byte, 4096), []byte("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		for {
			if _, err := conn.Read(in); err != nil {
				return
			}
			conn.Write(out)
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go serve(conn)
		}
	}()
	return l.Addr().String()
}
