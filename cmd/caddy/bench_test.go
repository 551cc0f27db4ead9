package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/openclaw/edge/testnet/process"
)

// BenchmarkProxiedRequest compares the CPU time of a proxied request, in interleaved rounds. Each
// iteration is one round: use -benchtime 21x.
func BenchmarkProxiedRequest(b *testing.B) {
	for _, connections := range []int{32, 128} { // Caddy keeps 32 idle connections by default
		b.Run(fmt.Sprint("connections=", connections), func(b *testing.B) { benchmarkProxiedRequest(b, connections) })
	}
}

func benchmarkProxiedRequest(b *testing.B, connections int) {
	const limits = "version: 1\nlimits: [{name: per-ip, key: ip, capacity: 1000, refill_rate: 1/m}]\n"
	upstream := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") }))
	defer upstream.Close()
	api, oneCore := upstream.Listener.Addr().String(), []string{"GOMAXPROCS=1"}
	start := func(text string) *instance {
		c := newInstance(b, limits)
		c.env = oneCore
		return c.run(text)
	}
	node := process.Start(b, process.Options{Config: limits, Env: oneCore})
	shipped := strings.NewReplacer("127.0.0.1:8000", "$SITE", "127.0.0.1:8080", node.HTTP, "127.0.0.1:3000", api).Replace(read(b, "cmd/openclaw-edge/deploy/Caddyfile"))
	shipped = strings.NewReplacer("250ms", "30s", "500ms", "30s").Replace(shipped) // or a busy machine would fail open
	plain := start(caddyfile(trustLoopback, "reverse_proxy "+api))
	module := start(caddyfile(edge(""), "openclaw_limit per-ip\nreverse_proxy "+api))
	file := start("{\n" + trustLoopback + "}\n" + shipped)
	var plainCosts, moduleRatios, fileRatios []float64
	round := func() {
		cost := costOfRequest(plain, connections, false)
		plainCosts = append(plainCosts, cost*1e6)
		moduleRatios = append(moduleRatios, costOfRequest(module, connections, true)/cost)
		fileRatios = append(fileRatios, costOfRequest(file, connections, true, node.PID())/cost)
	}
	round()
	plainCosts, moduleRatios, fileRatios = nil, nil, nil // that round has warmed up
	for b.Loop() {
		round()
	}
	for unit, values := range map[string][]float64{"plain-µs": plainCosts, "module/plain": moduleRatios, "file/plain": fileRatios} {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
		b.Logf("%s: %.2f", unit, values)
	}
}

// costOfRequest sends requests from 2,500 addresses, and returns the CPU seconds that
// Caddy and the other processes use for one.
func costOfRequest(c *instance, connections int, isLimited bool, others ...int) float64 {
	const requests = 2500
	transport := &http.Transport{MaxIdleConnsPerHost: connections}
	defer transport.CloseIdleConnections()
	pids := append([]int{c.pid}, others...)
	before := cpuSeconds(c.t, pids)
	var clients sync.WaitGroup
	for first := range connections {
		clients.Go(func() {
			for i := first; i < requests; i += connections {
				req, _ := http.NewRequest(http.MethodGet, "http://"+c.site, nil)
				req.Header.Set("X-Forwarded-For", fmt.Sprintf("10.0.%d.%d", i/256, i%256))
				resp, err := transport.RoundTrip(req)
				if err != nil {
					c.t.Error(err)
					return
				}
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
				if resp.StatusCode != http.StatusOK || isLimited != (resp.Header.Get("RateLimit") != "") {
					c.t.Error(resp.Status, resp.Header)
					return
				}
			}
		})
	}
	clients.Wait()
	return (cpuSeconds(c.t, pids) - before) / requests
}

func cpuSeconds(t testing.TB, pids []int) (sum float64) {
	for _, pid := range pids {
		p, err := procfs.NewProc(pid)
		must(t, err)
		stat, err := p.Stat()
		must(t, err)
		sum += stat.CPUTime()
	}
	return sum
}

// BenchmarkThreeInstances reports what three Caddys admit, as a share of one sliding window's
// limit. For 20 s, each limit is offered 5 times its rate, spread evenly over the instances.
func BenchmarkThreeInstances(b *testing.B) {
	const length = 20 * time.Second
	windows := map[int]time.Duration{20: time.Second, 50: 10 * time.Second, 100: length} // by capacity
	limits, site := "version: 1\nlimits:\n", ""
	for capacity, window := range windows {
		limits += fmt.Sprintf("- {name: l%d, key: ip, capacity: %[1]d, sliding: true, window: %v}\n", capacity, window)
		site += fmt.Sprintf("openclaw_limit /%d l%[1]d\n", capacity)
	}
	var cluster []*instance
	join := ""
	for i := range 3 {
		c := newInstance(b, limits).run(caddyfile(edge(fmt.Sprintf("node caddy-%d\ngossip $GOSSIP\n%s", i, join)), site))
		c.awaitReady()
		cluster, join = append(cluster, c), "voters 3\njoin "+c.gossip
	}
	for run := 1; b.Loop(); run++ {
		var clients sync.WaitGroup
		var reporting sync.Mutex
		for capacity, window := range windows {
			clients.Go(func() {
				admitted, tick := 0, time.NewTicker(window/time.Duration(5*capacity))
				defer tick.Stop()
				for i, began := 0, time.Now(); time.Since(began) < length; i++ {
					r, _ := try(http.MethodGet, fmt.Sprint("http://", cluster[i%3].site, "/", capacity), "", from(fmt.Sprint("203.0.113.", run))...)
					if r.status == http.StatusOK {
						admitted++
					}
					<-tick.C
				}
				reporting.Lock()
				defer reporting.Unlock()
				b.ReportMetric(float64(admitted)/float64(capacity*int(length/window)), fmt.Sprintf("of-%d-per-%v", capacity, window))
			})
		}
		clients.Wait()
	}
}
