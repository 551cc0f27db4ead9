package node_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"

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
		OnFailure: middleware.FailOpen,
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
