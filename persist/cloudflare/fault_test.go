package cloudflare

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/kv"
)

// faults lists the ways in which a server can fail, with the error and the number of requests that
// each must cause.
var faults = []struct {
	name  string
	fault kv.Fault
	kind  persist.Kind
	calls int           // HTTP requests of one Get
	until time.Duration // expected Error.Until, relative to the response; 0 for none
	says  string        // expected substring of the error
}{
	{"daily quota", kv.Fault{Kind: kv.Failure, Status: 429, Code: 10048}, persist.Throttled, 1, 0, "free plan"},
	{"daily quota, with a retry-after", kv.Fault{Kind: kv.Failure, Status: 429, Code: 10048, RetryAfter: "5"}, persist.Throttled, 1, 0, "free plan"},
	{"throttled 971", kv.Fault{Kind: kv.Failure, Status: 429, Code: 971, RetryAfter: "45"}, persist.Throttled, 1, 45 * time.Second, "too many requests"},
	{"throttled 971, for how long unsaid", kv.Fault{Kind: kv.Failure, Status: 429, Code: 971}, persist.Throttled, 1, time.Minute, "too many requests"},
	{"throttled 10429", kv.Fault{Kind: kv.Failure, Status: 429, Code: 10429, RetryAfter: "300"}, persist.Throttled, 1, 5 * time.Minute, "too many requests"},
	{"throttled for a year", kv.Fault{Kind: kv.Failure, Status: 429, Code: 10429, RetryAfter: "31536000"}, persist.Throttled, 1, time.Hour, ""},
	{"throttled till a date", kv.Fault{Kind: kv.Failure, Status: 429, Code: 10429, RetryAfter: "Sat, 01 Jan 2000 00:02:00 GMT"}, persist.Throttled, 1, 2 * time.Minute, ""},
	{"throttled till yesterday", kv.Fault{Kind: kv.Failure, Status: 429, Code: 10429, RetryAfter: "Fri, 31 Dec 1999 00:00:00 GMT"}, persist.Throttled, 1, time.Second, ""},
	{"throttled by a page", kv.Fault{Kind: kv.HTML, Status: 429}, persist.Throttled, 1, time.Minute, ""},
	{"throttled with success 200", kv.Fault{Kind: kv.False, Code: 971}, persist.Throttled, 1, time.Minute, ""},
	{"a key's rate", kv.Fault{Kind: kv.Failure, Status: 429, Code: 10022}, persist.Throttled, 1, time.Second, "one write per second"},
	{"500", kv.Fault{Kind: kv.Failure, Status: 500}, persist.Failed, 3, 0, "HTTP 500, code 10001"},
	{"503 with a time", kv.Fault{Kind: kv.Failure, Status: 503, RetryAfter: "30"}, persist.Failed, 1, 30 * time.Second, ""},
	{"502 page", kv.Fault{Kind: kv.HTML}, persist.Failed, 3, 0, "not an API response"},
	{"200 page", kv.Fault{Kind: kv.HTML, Status: 200}, persist.Failed, 3, 0, "not an API response"},
	{"200 without success", kv.Fault{Kind: kv.False}, persist.Failed, 3, 0, "code 10001"},
	{"504", kv.Fault{Kind: kv.HTML, Status: 504}, persist.Unknown, 1, 0, ""},
	{"524", kv.Fault{Kind: kv.HTML, Status: 524}, persist.Unknown, 1, 0, ""},
	{"401", kv.Fault{Kind: kv.Failure, Status: 401, Code: 10000}, persist.Denied, 1, 0, "token_env"},
	{"403", kv.Fault{Kind: kv.Failure, Status: 403, Code: 9109}, persist.Denied, 1, 0, "Workers KV Storage"},
	{"403 page", kv.Fault{Kind: kv.HTML, Status: 403}, persist.Denied, 1, 0, "a proxy or a firewall"},
	{"400 6003", kv.Fault{Kind: kv.Failure, Status: 400, Code: 6003}, persist.Denied, 1, 0, "token_env"},
	{"404 10013", kv.Fault{Kind: kv.Failure, Status: 404, Code: 10013}, persist.Misconfigured, 1, 0, "namespace_id"},
	{"404 7003", kv.Fault{Kind: kv.Failure, Status: 404, Code: 7003}, persist.Misconfigured, 1, 0, "account_id"},
	{"404 page", kv.Fault{Kind: kv.HTML, Status: 404}, persist.Misconfigured, 1, 0, "base_url"},
	{"redirect", kv.Fault{Kind: kv.HTML, Status: 302}, persist.Misconfigured, 1, 0, "base_url"},
	{"418", kv.Fault{Kind: kv.Failure, Status: 418}, persist.Failed, 1, 0, "HTTP 418"},
	{"hangs", kv.Fault{Kind: kv.Hang}, persist.Unknown, 1, 0, "no response within 10s"},
	{"resets", kv.Fault{Kind: kv.Reset}, persist.Unknown, 3, 0, "connection lost"},
	{"applies and loses the answer", kv.Fault{Kind: kv.Lost}, persist.Unknown, 3, 0, "connection lost"},
	{"applies late", kv.Fault{Kind: kv.Late, Delay: 30 * time.Second}, persist.Unknown, 1, 0, "no response"},
	{"down", kv.Fault{Kind: kv.Down}, persist.Failed, 3, 0, "cannot connect"},
}

// Each fault causes the same kind of error in every operation. A write that may have been applied
// is Unknown and is not retried, because a retry could undo a later write. Redirects are not
// followed, because a put would become a get.
func TestEveryFaultHasItsMeaning(t *testing.T) {
	for op, call := range map[string]func(*Store) error{
		"put":    func(c *Store) error { return c.Put(context.Background(), values(3, 10)) },
		"get":    func(c *Store) error { return c.Get(context.Background(), entries(values(3, 10)), nil) },
		"list":   func(c *Store) error { _, err := c.List(context.Background(), ""); return err },
		"delete": func(c *Store) error { return c.Delete(context.Background(), entries(values(3, 10))) },
	} {
		for _, f := range faults {
			t.Run(op+" "+f.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c, server := standIn(t, kv.Config{})
					began := time.Now().UTC()
					server.Fault(f.fault)
					err := call(c)
					var e *persist.Error
					if !errors.As(err, &e) || e.Kind != f.kind || e.Op != op || e.Store != "kv" {
						t.Fatalf("%v (%v), want %v", err, persist.KindOf(err), f.kind)
					}
					calls := f.calls
					if op == "put" || op == "delete" {
						calls = 1 // writes are not repeated
					}
					if n := server.Stats().Calls[op]; n != calls {
						t.Errorf("%d requests, want %d", n, calls)
					}
					tellsNoSecret(t, err)
					if !strings.Contains(err.Error(), f.says) || !strings.HasPrefix(err.Error(), "persist: kv "+op+": ") {
						t.Errorf("%q, want %q in it", err, f.says)
					}
					checkUntil(t, e, began, f.until)
				})
			})
		}
	}
}

// checkUntil checks that e.Until equals began.Add(until). If the parameter until is 0 it expects
// the zero time.
func checkUntil(t *testing.T, e *persist.Error, began time.Time, until time.Duration) {
	t.Helper()
	want := began.Add(until)
	if until == 0 && !e.Until.IsZero() || until != 0 && !e.Until.Equal(want) {
		t.Errorf("until %v, want %v", e.Until, want)
	}
}

// If a bulk put fails for some keys, the Partial error lists exactly those keys, and the others are
// stored.
func TestAPartialBulkNamesItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, server := standIn(t, kv.Config{Seed: 3})
		server.Fault(kv.Fault{Kind: kv.Partial, Share: 0.3})
		all := values(64, 10)
		err := c.Put(t.Context(), all)
		var some *persist.Partial
		if !errors.As(err, &some) || len(some.Keys) == 0 || len(some.Keys) == len(all) {
			t.Fatalf("got %v", err)
		}
		stored := server.Dump()
		for _, v := range all {
			_, ok := stored[v.Key]
			if e := some.Keys[v.Key]; ok == (e != nil) || e != nil && e.Kind != persist.Failed {
				t.Errorf("%s: stored %v, error %v", v.Key, ok, e)
			}
		}
		if n := server.Stats().Calls["put"]; n != 1 {
			t.Errorf("%d requests", n)
		}
	})
}

// A read that fails twice and then succeeds takes about a second, and returns no error.
func TestAShortFailureOfAReadingIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, server := standIn(t, kv.Config{})
		for _, kind := range []kv.Kind{kv.Failure, kv.HTML, kv.Down} {
			server.Fault(kv.Fault{Kind: kind, Calls: 2})
			began := time.Now()
			if _, err := c.List(t.Context(), ""); err != nil {
				t.Errorf("%s: %v", kind, err)
			}
			if took := time.Since(began); took < 300*time.Millisecond || took > 2*time.Second {
				t.Errorf("%s: two repetitions took %v", kind, took)
			}
		}
	})
}

// If a Put fails after some of its batches were stored, the error lists all keys that were not stored.
func TestWhatWasStoredStaysAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := kv.New(kv.Config{Token: secret})
		puts := 0
		c := clientOf(t, roundTrip(func(r *http.Request) (*http.Response, error) {
			puts++
			if puts > 1 {
				server.Fault(kv.Fault{Kind: kv.Hang})
			}
			return server.RoundTripper().RoundTrip(r)
		}), nil)
		all := values(30_001, 1)
		err := c.Put(t.Context(), all)
		var some *persist.Partial
		if !errors.As(err, &some) || len(some.Keys) != 20_001 || len(server.Dump()) != 10_000 {
			t.Fatalf("got %v", err)
		}
		if sent, unsent := some.Keys[all[10_000].Key], some.Keys[all[20_000].Key]; sent.Kind != persist.Unknown || unsent.Kind != persist.Failed {
			t.Errorf("sent %v, unsent %v", sent, unsent)
		}
	})
}

// An error from the callback of Get ends the read, and is not mistaken for an error of the store.
func TestTheReadersErrorIsItsOwn(t *testing.T) {
	c, _ := standIn(t, kv.Config{})
	if err := c.Put(t.Context(), values(3, 10)); err != nil {
		t.Fatal(err)
	}
	for _, own := range []error{errors.New("full"), &persist.Error{Store: "redis", Op: "put", Kind: persist.Rejected, Err: errors.New("full")}} {
		calls := 0
		err := c.Get(t.Context(), entries(values(3, 10)), func(persist.Value) error { calls++; return own })
		if err != own || calls != 1 { //nolint:errorlint // it must be the same error, and not a wrapper
			t.Errorf("got %v after %d calls, want %v", err, calls, own)
		}
	}
}
