package main

// The recipes of the manual. TestRecipesWorkInAnotherModule runs them.

import (
	"cmp"
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/middleware"
)

type user struct {
	ID      string
	IsAdmin bool
}

func userOf(r *http.Request) user { return r.Context().Value(user{}).(user) }

func authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := r.FormValue("user")
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), user{}, user{name, name == "admin"})))
	})
}

func newHandler(limiter *client.Client) http.Handler {
	mux := http.NewServeMux()
	login := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.FormValue("password") != "right" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	orders := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	search := orders
	articles := orders
	perIP := limiter.MiddlewareFor(middleware.Config{
		Limit:          "per-ip",
		ByAddress:      true,
		TrustedProxies: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")},
	})
	perUser := limiter.MiddlewareFor(middleware.Config{
		Limit: "per-user",
		Key:   func(r *http.Request) string { return userOf(r).ID },
		Skip:  func(r *http.Request) bool { return userOf(r).IsAdmin },
	})
	mux.Handle("GET /orders", authenticate(perUser(orders)))
	perVisitor := limiter.MiddlewareFor(middleware.Config{
		Limit: "per-user",
		Key:   func(r *http.Request) string { return cmp.Or(userOf(r).ID, middleware.AddressKey(r)) },
	})
	mux.Handle("GET /articles", authenticate(perVisitor(articles)))
	failures := limiter.MiddlewareFor(middleware.Config{Limit: "login", ByAddress: true, Count: middleware.Failed})
	mux.Handle("POST /login", failures(login))
	costly := limiter.MiddlewareFor(middleware.Config{
		Limit:     "per-ip",
		ByAddress: true,
		Cost:      100,
		OnDenied: func(w http.ResponseWriter, r *http.Request, p api.Problem) {
			http.Error(w, "Please slow down.", p.Status)
		},
	})
	mux.Handle("GET /search", costly(search))
	return perIP(mux)
}

func TestADeniedRequestGets429(t *testing.T) {
	fake := new(client.Fake)
	limiter, err := client.New(client.Config{Nodes: []string{"http://fake"}, OnFailure: client.FailOpenOnOutage, Transport: fake})
	if err != nil {
		t.Fatal(err)
	}
	fake.Deny(api.ReasonRateLimited, 30*time.Second)
	w := httptest.NewRecorder()
	newHandler(limiter).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
	if w.Code != http.StatusTooManyRequests || fake.Calls()[0].Limit != "per-ip" {
		t.Errorf("status %d after the calls %v", w.Code, fake.Calls())
	}
}

func TestRecipes(t *testing.T) {
	limiter, err := client.New(client.Config{Nodes: []string{os.Getenv("NODE")}, OnFailure: client.FailClosed, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	handler := newHandler(limiter)
	for _, c := range []struct {
		method, target, peer, forwarded string
		want                            []int
	}{
		{"GET", "/orders?user=ann", "127.0.0.1", "203.0.113.1", []int{200, 200, 429}},
		{"GET", "/orders?user=admin", "127.0.0.1", "203.0.113.1", []int{200, 200, 200}},
		{"GET", "/articles", "127.0.0.1", "2001:db8::1", []int{200, 200}},
		{"GET", "/articles", "127.0.0.1", "2001:db8::2", []int{429}},
		{"GET", "/articles", "127.0.0.1", "2001:db8:1::1", []int{200}},
		{"GET", "/articles?user=bob", "127.0.0.1", "2001:db8::1", []int{200, 200, 429}},
		{"POST", "/login?password=right", "203.0.113.2", "", []int{200, 200, 200}},
		{"POST", "/login?password=wrong", "203.0.113.2", "", []int{401, 401, 429}},
		{"GET", "/search", "203.0.113.3", "", []int{200, 200, 429}},
		{"POST", "/login?password=wrong", "127.0.0.1", "203.0.113.2", []int{429}},
		{"GET", "/", "127.0.0.1", "203.0.113.3", append(slices.Repeat([]int{404}, 2), 429)},
	} {
		var got []int
		for range c.want {
			w, r := httptest.NewRecorder(), httptest.NewRequest(c.method, c.target, nil)
			r.RemoteAddr, r.Header["X-Forwarded-For"] = c.peer+":1", []string{c.forwarded}
			handler.ServeHTTP(w, r)
			got = append(got, w.Code)
			if c.target == "/search" && w.Code == 429 && w.Body.String() != "Please slow down.\n" {
				t.Errorf("the denial is %q", w.Body)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s %s: got %v, want %v", c.method, c.target, got, c.want)
		}
	}
}
