package alerts

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/cloudflare"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/sim"
)

// This file records the metrics of real nodes in the simulator. situations_test.go has the faults.

const (
	recordEvery = 15 * time.Second
	faultAt     = 3*time.Minute + 7*time.Second

	recordedConfig = `
limits:
  - {name: per-ip, key: ip, capacity: 300, refill_rate: 30}
  - {name: login, key: ip, capacity: 5, refill_rate: 5/m, strict: true}
  - {name: trap, key: ip, capacity: 1, refill_rate: 1/h, count_when: {path: /wp-login.php}}
  - {name: search, key: ip, capacity: 2, refill_rate: 1/m, when: {path: /search}}
groups: {site: [per-ip, trap, search]}`
)

// The nodes of a recording. Partitions cut off the first.
const (
	eu = iota
	us
	ap
)

var nodeNames = []string{"eu-1", "us-1", "ap-1", "us-2", "ap-2"}

// moment is what a Prometheus could scrape at one time.
type moment struct {
	isPartitioned bool
	nodes         []nodeMetrics
}

type nodeMetrics struct {
	run     int                // counts the node's starts
	samples map[string]float64 // by series; nil if the node is down
}

// stage is a cluster that is being recorded, under a light load.
type stage struct {
	*sim.Cluster
	t       *testing.T
	moments []moment

	isPartitioned bool
	isBehindCDN   bool // all visitors come from the scanner's address
	hasScanner    bool
	hasFlood      bool   // one client sends most requests, and is denied
	calls         string // the limit that callers name
	kv            *kv.Server
	redis         faultyStore

	began     time.Time
	visitors  int
	processes []nodeProcess
}

type nodeProcess struct {
	run          int
	started      time.Time
	api, metrics http.Handler
}

// faultyStore stands in for Redis, whose sockets do not work in virtual time. Each reconciliation
// lists it.
type faultyStore struct {
	persist.Store
	latency atomic.Int64
	isDown  atomic.Bool
}

func (*faultyStore) Close() error { return nil }

func (f *faultyStore) List(ctx context.Context, prefix string) ([]persist.Entry, error) {
	time.Sleep(time.Duration(f.latency.Load()))
	if f.isDown.Load() {
		return nil, errors.New("connection refused")
	}
	return f.Store.List(ctx, prefix)
}

func (f *faultyStore) Put(ctx context.Context, values []persist.Value) error {
	if f.isDown.Load() {
		return errors.New("connection refused")
	}
	return f.Store.Put(ctx, values)
}

func (s *stage) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// record plays a fault after faultAt.
func record(t *testing.T, names []string, fault func(*stage)) []moment {
	s := &stage{t: t, calls: "site", processes: make([]nodeProcess, len(names))}
	file, _, err := config.Parse("", []byte(recordedConfig))
	s.must(err)
	synctest.Test(t, func(t *testing.T) {
		s.t, s.kv = t, kv.New(kv.Config{})
		s.redis.Store, err = disk.Open("redis", nodetest.Disk(t))
		s.must(err)
		s.Cluster = sim.New(sim.Config{Seed: 1, Dir: nodetest.Disk(t), Limits: file.Limits, Tune: s.tune})
		defer func() { s.must(s.Close()) }()
		s.Net.Default(memnet.Link{Delay: 40 * time.Millisecond})
		for _, name := range names {
			region, _, _ := strings.Cut(name, "-")
			s.AddNamed(name, region)
		}
		s.must(s.Found(time.Minute))
		time.Sleep(recordEvery)
		s.began = time.Now()
		for i, m := range s.Machines {
			m.Node.Membership().SetVoters(len(names))
			s.attach(i)
		}
		s.pass(faultAt)
		fault(s)
	})
	return s.moments
}

func (s *stage) tune(c *config.Config) error {
	c.Tick, c.RoundRegion = 100*time.Millisecond, 100*time.Millisecond
	if !s.began.IsZero() { // the first node founds the cluster alone
		c.Voters = len(s.processes)
	}
	primary, err := cloudflare.New(cloudflare.Config{
		AccountID: "account", NamespaceID: "namespace", Token: "token", BaseURL: "http://kv" + kv.BasePath,
		HTTPClient: &http.Client{Transport: s.kv.RoundTripper()},
	})
	own, diskErr := disk.Open("disk", c.DataFile("snapshots"))
	c.Stores = &config.Stores{Primary: primary, Shared: true, Fallback: &s.redis, Disk: own}
	return errors.Join(err, diskErr)
}

func (s *stage) attach(i int) {
	p := &s.processes[i]
	p.run++
	p.started = time.Now()
	var err error
	p.api, p.metrics, err = s.Machines[i].Node.Handlers()
	s.must(err)
}

func (s *stage) start(i int) {
	s.must(s.Start(s.Machines[i]))
	synctest.Wait()
	s.attach(i)
}

// partition cuts off eu for a while.
func (s *stage) partition(d time.Duration) {
	s.cutOff()
	s.pass(d)
	s.heal()
}

func (s *stage) cutOff() {
	s.Cut(s.Machines[:us], s.Machines[us:])
	s.isPartitioned = true
}

func (s *stage) heal() {
	s.HealAll()
	s.isPartitioned = false
}

// pass lets whole seconds pass. In each, a node that is ready gets two requests of visitors, and
// one of the scanner.
func (s *stage) pass(d time.Duration) {
	const scanner = "203.0.113.7"
	for range d / time.Second {
		if time.Since(s.began) >= time.Duration(len(s.moments))*recordEvery {
			s.scrape()
		}
		for i, m := range s.Machines {
			if m.Node == nil {
				continue
			}
			for range 2 {
				s.visitors++
				from := fmt.Sprint("198.51.100.", s.visitors%251)
				if s.isBehindCDN {
					from = scanner
				}
				s.visit(i, from, "/")
			}
			if s.hasScanner {
				s.visit(i, scanner, "/wp-login.php")
			}
			for n := 0; s.hasFlood && n < 12; n++ {
				s.visit(i, "203.0.113.8", "/search")
			}
		}
		time.Sleep(time.Second)
	}
}

func (s *stage) visit(i int, from, path string) {
	if isReady, _ := s.Machines[i].Node.Ready(); !isReady {
		return
	}
	r, w := httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "http://127.0.0.1/v1/check/"+s.calls, nil), httptest.NewRecorder()
	r.RemoteAddr = "127.0.0.1:50000"
	r.Header.Set("X-Forwarded-For", from)
	r.Header.Set("X-Forwarded-Uri", path)
	s.processes[i].api.ServeHTTP(w, r)
	if s.calls == "site" && w.Code != http.StatusOK && w.Code != http.StatusTooManyRequests {
		s.t.Fatalf("%d %s", w.Code, w.Body)
	}
}

// scrape records /metrics of all nodes. Times count from the start of the recording, like
// promtool's clock.
func (s *stage) scrape() {
	now := moment{isPartitioned: s.isPartitioned, nodes: make([]nodeMetrics, len(s.processes))}
	for i, p := range s.processes {
		now.nodes[i].run = p.run
		if s.Machines[i].Node == nil {
			continue
		}
		w := httptest.NewRecorder()
		p.metrics.ServeHTTP(w, httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, "/metrics", nil))
		samples := map[string]float64{"process_start_time_seconds": p.started.Sub(s.began).Seconds()}
		for line := range strings.Lines(w.Body.String()) {
			if !strings.HasPrefix(line, "openclaw_") { // the others describe the test's process
				continue
			}
			space := strings.LastIndexByte(line, ' ')
			value, err := strconv.ParseFloat(strings.TrimSpace(line[space:]), 64)
			s.must(err)
			if strings.Contains(line, "_timestamp_seconds") {
				value = max(0, value-float64(s.began.Unix()))
			}
			samples[line[:space]] = value
		}
		now.nodes[i].samples = samples
	}
	s.moments = append(s.moments, now)
}
