package client_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
)

// This server limits each user to a burst of two uploads, refilled at one per hour,
// across all servers that share the cluster.
func ExampleClient_Middleware() {
	addr, stop := startNode()
	defer stop()

	limiter, err := client.New(client.Config{
		Nodes:     []string{addr}, // nearest first, such as http://127.0.0.1:8080
		Limit:     "uploads",
		Key:       func(r *http.Request) string { return r.Header.Get("X-User-ID") },
		OnFailure: client.FailOpenOnOutage,
	})
	if err != nil {
		log.Fatal(err)
	}
	defer limiter.Close()
	upload := func(w http.ResponseWriter, r *http.Request) { fmt.Fprintln(w, "stored") }
	server := httptest.NewServer(limiter.Middleware(http.HandlerFunc(upload)))
	defer server.Close()

	for range 3 {
		r, _ := http.NewRequest("POST", server.URL, nil)
		r.Header.Set("X-User-ID", "alice")
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			log.Fatal(err)
		}
		resp.Body.Close()
		fmt.Println(resp.Status, resp.Header.Get("RateLimit-Policy"), resp.Header.Get("Content-Type"))
	}
	// Output:
	// 200 OK "uploads";q=2;w=7200 text/plain; charset=utf-8
	// 200 OK "uploads";q=2;w=7200 text/plain; charset=utf-8
	// 429 Too Many Requests "uploads";q=2;w=7200 application/problem+json
}

// Take limits work that is not an HTTP request, such as a job from a queue.
func ExampleClient_Take() {
	addr, stop := startNode()
	defer stop()

	limiter, err := client.New(client.Config{Addr: addr, OnFailure: client.FailClosed})
	if err != nil {
		log.Fatal(err)
	}
	defer limiter.Close()
	res, err := limiter.Take(context.Background(), "uploads", "bob", 2)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(res.Allowed, res.Remaining)

	_, err = limiter.Take(context.Background(), "upload", "bob", 1)
	fmt.Println(err)
	// Output:
	// true 0
	// client: 404: unknown limit "upload"; GET /v1/limits lists the active limits
}

// Reserve an estimate before an LLM request, and settle the actual usage after it.
// An estimate that is never settled is refunded after the TTL.
func ExampleClient_Reserve() {
	addr, stop := startNode()
	defer stop()

	limiter, err := client.New(client.Config{Addr: addr, OnFailure: client.FailClosed})
	if err != nil {
		log.Fatal(err)
	}
	defer limiter.Close()
	res, err := limiter.Reserve(context.Background(), "uploads", "carol", 2, 90*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(res.Allowed, res.Remaining)

	for range 2 { // settling is idempotent
		done, err := limiter.Settle(context.Background(), res.ID, 1)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(done.Key, done.Reserved, done.Used, done.Applied, done.Again)
	}
	_, err = limiter.Settle(context.Background(), res.ID, 2)
	fmt.Println(err)

	more, err := limiter.Charge(context.Background(), "uploads", "carol", 7) // usage without a reservation
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(more.Remaining, more.Debt > 5)
	// Output:
	// true 0
	// carol 2 1 true false
	// carol 2 1 true true
	// client: 409: this reservation was already settled with 1 tokens; if that was wrong, charge the difference with POST /v1/charge/uploads/carol?cost=1; if it was renewed, settle its newest id
	// 0 true
}

// An LLM gateway enforces all limits of a group with one reservation and one settlement.
// It renews the reservation during a long response.
func ExampleClient_ReserveAmounts() {
	addr, stop := startNode()
	defer stop()

	limiter, err := client.New(client.Config{Addr: addr, OnFailure: client.FailClosed})
	if err != nil {
		log.Panic(err)
	}
	defer limiter.Close()
	ctx, caller := context.Background(), map[string]string{"org": "acme", "model": "m1"}
	res, err := limiter.ReserveAmounts(ctx, "chat", caller, map[string]int64{"tokens": 80}, time.Minute)
	if err != nil {
		log.Panic(err)
	}
	another, err := limiter.ReserveAmounts(ctx, "chat", caller, map[string]int64{"tokens": 1}, time.Minute)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println(res.Allowed, another.Allowed, another.Limit)

	next, err := limiter.Renew(ctx, res.ID, map[string]int64{"tokens": 30}, time.Minute)
	if err != nil {
		log.Panic(err)
	}
	done, err := limiter.SettleAmounts(ctx, next.ID, map[string]int64{"tokens": 20})
	if err != nil {
		log.Panic(err)
	}
	for _, l := range done.Limits {
		fmt.Println(l.Limit, l.Key, l.Reserved, l.Used)
	}
	// Output:
	// true false gpus
	// gpus m1 1 0
	// tokens acme 50 20
}

// Decide reports every denial as a result. Its error means that the request itself is wrong.
func ExampleClient_Decide() {
	addr, stop := startNode()
	defer stop()

	limiter, err := client.New(client.Config{Nodes: []string{addr}, OnFailure: client.FailOpenOnOutage})
	if err != nil {
		log.Panic(err)
	}
	defer limiter.Close()
	ctx := context.Background()
	d, err := limiter.Decide(ctx, client.Request{Limit: "uploads", Key: "dana", Cost: 3})
	if err != nil {
		log.Panic(err) // a wrong token or an unknown limit
	}
	fmt.Println(d.Allowed, d.Reason, d.Degraded)
	// Output: false exceeds_capacity false
}

// Wait paces outbound calls. Here the third would have to wait an hour, so it is denied at once.
func ExampleClient_Wait() {
	addr, stop := startNode()
	defer stop()

	limiter, err := client.New(client.Config{Nodes: []string{addr}, OnFailure: client.FailClosed})
	if err != nil {
		log.Panic(err)
	}
	defer limiter.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 3 {
		d, err := limiter.Wait(ctx, client.Request{Limit: "uploads", Key: "erin"})
		if err != nil {
			log.Panic(err)
		}
		fmt.Println(d.Allowed)
	}
	// Output:
	// true
	// true
	// false
}

// The reservation is renewed while the function runs, and settled when it ends.
func ExampleClient_WithReservation() {
	addr, stop := startNode()
	defer stop()

	limiter, err := client.New(client.Config{Nodes: []string{addr}, OnFailure: client.FailClosed})
	if err != nil {
		log.Panic(err)
	}
	defer limiter.Close()
	ctx := context.Background()
	request := client.Request{
		Limit:   "chat",
		Keys:    map[string]string{"org": "acme", "model": "m1"},
		Amounts: map[string]int64{"tokens": 80}, // the estimate
	}
	d, err := limiter.WithReservation(ctx, request, time.Minute, func(s *client.Scope) error {
		s.ReportAmounts(map[string]int64{"tokens": 30}) // the total so far
		return nil
	})
	if err != nil {
		log.Panic(err)
	}
	buckets, err := limiter.Usage(ctx, request)
	if err != nil {
		log.Panic(err)
	}
	fmt.Println(d.Allowed)
	for _, b := range buckets {
		fmt.Println(b.Limit, b.Tokens)
	}
	// Unordered output:
	// true
	// gpus 1
	// tokens 70
}

func ExampleClient_Pause() {
	addr, stop := startNode()
	defer stop()

	ctx := context.Background()
	limiter, err := client.New(client.Config{Nodes: []string{addr}, OnFailure: client.FailClosed})
	if err != nil {
		log.Panic(err)
	}
	defer limiter.Close()
	request := client.Request{Limit: "uploads", Key: "frank", Queue: &api.Queue{Tenant: "acme"}, MaxWait: time.Minute}
	decision, err := limiter.Wait(ctx, request) // never fails open; WithReservation accepts the same request
	if err != nil {
		log.Panic(err)
	}
	left, err := limiter.Pause(ctx, request, 5*time.Second)
	fmt.Println(decision.Allowed, left > 0, err)
	// Output: true true <nil>
}
