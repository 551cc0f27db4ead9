package node_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/middleware"
)

// This server embeds a node. It limits each user to a burst of two uploads, refilled at one per hour.
func ExampleNode_Middleware() {
	const file = "testdata/edge.yaml"

	cfg, _, err := config.Read(file) // edge.yaml
	if err != nil {
		log.Panic(err)
	}
	limiter, err := node.New(cfg.Embedded())
	if err != nil {
		log.Panic(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan error, 1)
	go func() { stopped <- limiter.Run(ctx) }()

	limited := limiter.Middleware(middleware.Config{
		Limit:     "uploads",
		Key:       func(r *http.Request) string { return r.Header.Get("X-User-ID") },
		OnFailure: middleware.FailOpenOnOutage,
	})
	upload := func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, "stored") }
	server := httptest.NewServer(limited(http.HandlerFunc(upload)))

	for range 3 {
		r, _ := http.NewRequest("POST", server.URL, nil)
		r.Header.Set("X-User-ID", "alice")
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			log.Panic(err)
		}
		resp.Body.Close()
		fmt.Println(resp.Status, resp.Header.Get("RateLimit-Policy"))
	}
	d, err := limiter.Take("uploads", "bob", 1) // outside an HTTP handler
	fmt.Println(d.Allowed, d.Level.Whole(), err)

	server.Close()
	stop()
	fmt.Println(<-stopped)
	// Output:
	// 200 OK "uploads";q=2;w=7200
	// 200 OK "uploads";q=2;w=7200
	// 429 Too Many Requests "uploads";q=2;w=7200
	// true 1 <nil>
	// <nil>
}

func ExampleNode_Decide() {
	cfg, _, err := config.Parse("", []byte(`
keys: {org: {header: X-Org}, user: {header: X-User-ID}}
limits:
  - {name: requests, key: [org, user], capacity: 60, refill_rate: 60/m}
  - {name: tokens, key: org, capacity: 1000, refill_rate: 1000/h, counts: tokens}
groups: {chat: [requests, tokens]}
`))
	if err != nil {
		log.Panic(err)
	}
	limiter, err := node.New(cfg.Embedded()) // also call Run, as in the Middleware example
	if err != nil {
		log.Panic(err)
	}
	for range 2 {
		result, err := limiter.Decide(node.Request{
			Limit:   "chat",
			Keys:    map[string]string{"org": "acme", "user": "ann"},
			Amounts: map[string]int64{"tokens": 900},
		})
		if err != nil {
			log.Panic(err)
		}
		fmt.Printf("%v %q %s %d\n", result.Allowed, result.Reason, result.Limit, result.Remaining)
	}
	// Output:
	// true "" tokens 100
	// false "rate_limited" tokens 100
}

// This program registers the metrics of a node, starts it, resets a key once it is ready, and stops it.
func ExampleNode_Run() {
	cfg, _, err := config.Parse("", []byte(`limits: [{name: uploads, capacity: 2, refill_rate: 1/h}]`))
	if err != nil {
		log.Panic(err)
	}
	n, err := node.New(cfg.Embedded())
	if err != nil {
		log.Panic(err)
	}
	registry := prometheus.NewRegistry() // or the registry that the program already serves
	registry.MustRegister(n.Metrics())

	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan error, 1)
	go func() { stopped <- n.Run(ctx) }()

	// A server would call Ready in its own readiness check instead.
	for ready, _ := n.Ready(); !ready; ready, _ = n.Ready() {
		select {
		case err := <-stopped:
			log.Panic(err)
		case <-time.After(10 * time.Millisecond):
		}
	}

	d, err := n.Take("uploads", "alice", 2)
	fmt.Println("take:", d.Allowed, err)
	fmt.Println("reset:", n.Reset("uploads", "alice"))
	d, err = n.Take("uploads", "alice", 2)
	fmt.Println("take:", d.Allowed, err)

	stop()
	fmt.Println("stopped:", <-stopped)
	// Output:
	// take: true <nil>
	// reset: <nil>
	// take: true <nil>
	// stopped: <nil>
}

// Take, Charge and Credit change a key's bucket, and Look reads it.
func Example_buckets() {
	cfg, _, err := config.Parse("", []byte(`limits: [{name: pages, capacity: 10, refill_rate: 1/h}]`))
	if err != nil {
		log.Panic(err)
	}
	n, err := node.New(cfg.Embedded()) // also call Run, as in its example
	if err != nil {
		log.Panic(err)
	}

	d, err := n.Take("pages", "alice", 8)
	fmt.Println("take:", d.Allowed, d.Level.Whole(), err)
	d, err = n.Take("pages", "alice", 8) // too few tokens are left, which is not an error
	fmt.Println("take:", d.Allowed, d.RetryAfter, err)

	b, err := n.Charge("pages", "alice", 5) // the work is done, so it counts even beyond the capacity
	fmt.Println("debt:", b.Debt.Whole(), err)
	d, err = n.Credit("pages", "alice", 4)
	fmt.Println("credit:", d.Level.Whole(), err)

	b, err = n.Look("pages", "alice")
	fmt.Println("look:", b.Level.Whole(), err)
	// Output:
	// take: true 2 <nil>
	// take: false 6h0m0s <nil>
	// debt: 3 <nil>
	// credit: 1 <nil>
	// look: 1 <nil>
}

// Reserve holds an estimate while the work runs, Renew extends the reservation, and Settle records
// the actual usage.
func Example_reservation() {
	cfg, _, err := config.Parse("", []byte(`limits: [{name: tokens, capacity: 1000, refill_rate: 1/h}]`))
	if err != nil {
		log.Panic(err)
	}
	n, err := node.New(cfg.Embedded()) // also call Run, as in its example
	if err != nil {
		log.Panic(err)
	}

	r, err := n.Reserve("tokens", "alice", 800, time.Minute)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println("reserved:", r.Take.Allowed, r.Take.Level.Whole())

	// The work needs more time, and has used 100 tokens so far. The renewed reservation has a new ID.
	r, err = n.Renew(r.ID, time.Minute, func(*node.Limit) (int64, error) { return 100, nil })
	if err != nil {
		log.Panic(err)
	}

	// It has used another 200 tokens since the renewal.
	if _, err := n.Settle(r.ID, 200); err != nil {
		log.Panic(err)
	}
	b, err := n.Look("tokens", "alice")
	fmt.Println("left:", b.Level.Whole(), err)
	// Output:
	// reserved: true 200
	// left: 700 <nil>
}

// A concurrency limit counts open reservations, so Reserve acquires a slot and Settle releases it.
func Example_concurrency() {
	cfg, _, err := config.Parse("", []byte(`limits: [{name: exports, capacity: 1, in_flight: true}]`))
	if err != nil {
		log.Panic(err)
	}
	n, err := node.New(cfg.Embedded())
	if err != nil {
		log.Panic(err)
	}

	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan error, 1)
	go func() { stopped <- n.Run(ctx) }()
	defer func() { stop(); <-stopped }()

	first, err := n.Reserve("exports", "alice", 1, time.Minute)
	fmt.Println("first:", first.Take.Allowed, err)
	second, err := n.Reserve("exports", "alice", 1, time.Minute)
	fmt.Println("second:", second.Take.Allowed, err)

	if _, err := n.Settle(first.ID, 0); err != nil {
		log.Panic(err)
	}
	third, err := n.Reserve("exports", "alice", 1, time.Minute)
	fmt.Println("after the first has ended:", third.Take.Allowed, err)
	// Output:
	// first: true <nil>
	// second: false <nil>
	// after the first has ended: true <nil>
}
