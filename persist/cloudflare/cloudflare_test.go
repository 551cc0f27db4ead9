package cloudflare

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/seeds"
)

const secret = "s3cr3t-t0ken"

// standIn returns a store and the fake KV server that it calls, connected without a socket.
func standIn(t *testing.T, cfg kv.Config) (*Store, *kv.Server) {
	t.Helper()
	cfg.Token = secret
	server := kv.New(cfg)
	t.Cleanup(server.Close)
	return clientOf(t, server.RoundTripper(), nil), server
}

func clientOf(t *testing.T, transport http.RoundTripper, members func() int) *Store {
	t.Helper()
	c, err := New(Config{
		AccountID: "account", NamespaceID: "namespace", Token: secret,
		HTTPClient: &http.Client{Transport: transport}, Members: members,
	})
	if err != nil {
		t.Fatal(err)
	}
	rested(c.budget)
	return c
}

// rested gives b its full burst of calls, as if its process had been running for a long time.
func rested(b *budget) *budget {
	b.left, b.fresh = callBurst, time.Time{}
	return b
}

func values(n, size int) []persist.Value {
	rng := rand.New(rand.NewPCG(7, uint64(n)))
	all := make([]persist.Value, n)
	for i := range all {
		data := make([]byte, size)
		for j := range min(size, 1000) {
			data[j] = byte(rng.Uint32())
		}
		all[i] = persist.Value{Key: fmt.Sprintf("rating_bucket:%05d:edge-1:ab", i), Version: rng.Uint64(), Data: data}
	}
	return all
}

func entries(values []persist.Value) []persist.Entry {
	all := make([]persist.Entry, len(values))
	for i, v := range values {
		all[i] = persist.Entry{Key: v.Key, Version: v.Version, Size: len(v.Data)}
	}
	return all
}

func mustGet(t *testing.T, c *Store, keys []persist.Entry) map[string]persist.Value {
	t.Helper()
	got := map[string]persist.Value{}
	err := c.Get(t.Context(), keys, func(v persist.Value) error { got[v.Key] = v; return nil })
	if err != nil {
		t.Fatal(err)
	}
	return got
}

func same(t *testing.T, got map[string]persist.Value, want []persist.Value) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%d values, want %d", len(got), len(want))
	}
	for _, w := range want {
		if g := got[w.Key]; g.Version != w.Version || !bytes.Equal(g.Data, w.Data) {
			t.Fatalf("%s: version %d with %d bytes, want version %d with %d", w.Key, g.Version, len(g.Data), w.Version, len(w.Data))
		}
	}
}

// roundTrip adapts a function to http.RoundTripper.
type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func respond(r *http.Request, status int, body string) *http.Response {
	return &http.Response{StatusCode: status, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(strings.NewReader(body)), Request: r}
}

// readBody returns the body of r, and a request whose body can be read again.
func readBody(t *testing.T, r *http.Request) (string, *http.Request) {
	t.Helper()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	again := r.Clone(r.Context())
	again.Body = io.NopCloser(bytes.NewReader(body))
	return string(body), again
}

// Arbitrary bytes, versions and printable keys are read back unchanged.
func TestWhatIsPutIsGot(t *testing.T) {
	c, server := standIn(t, kv.Config{})
	all := values(8, 300)
	all[0].Data = []byte{}
	all[1].Data = []byte{0xff, 0xfe, 0, 0xc3, 0x28}
	all[2].Key, all[2].Version = `a/ü"<&>\%2F?#`, 1<<64-1
	all[3].Key, all[3].Version = strings.Repeat("k", 512), 1<<53+1
	all[4].Data = bytes.Repeat([]byte("x"), 1<<20)
	if err := c.Put(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	listed, err := c.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	sortEntries := func(e []persist.Entry) []persist.Entry {
		return slices.SortedFunc(slices.Values(e), func(a, b persist.Entry) int { return strings.Compare(a.Key, b.Key) })
	}
	if want := sortEntries(entries(all)); !slices.Equal(sortEntries(listed), want) {
		t.Fatalf("listed %v, want %v", listed, want)
	}
	same(t, mustGet(t, c, append(listed, persist.Entry{Key: "nobody"})), all)
	if s := server.Stats(); s.Calls["put"] != 1 || s.Calls["get"] != 1 || s.Calls["list"] != 1 {
		t.Fatalf("calls %v, want one of each", s.Calls)
	}
	if err := c.Delete(t.Context(), append(listed[:7:7], persist.Entry{Key: "nobody"})); err != nil {
		t.Fatal(err)
	}
	if left := server.Dump(); len(left) != 1 {
		t.Fatalf("%d keys left of 8 less 7", len(left))
	}
}

// Ten thousand keys take one put. Reading them takes one call for every hundred keys, and listing them one call for every thousand, not counting empty
// pages.
func TestTenThousandKeys(t *testing.T) {
	seeds.SkipSlow(t)
	synctest.Test(t, func(t *testing.T) {
		c, server := standIn(t, kv.Config{EmptyPages: true})
		all := values(10_001, 100)
		if err := c.Put(t.Context(), all); err != nil {
			t.Fatal(err)
		}
		if n := server.Stats().Calls["put"]; n != 2 {
			t.Errorf("%d puts for 10,001 pairs, want 2", n)
		}
		listed, err := c.List(t.Context(), "rating_bucket:0")
		if err != nil {
			t.Fatal(err)
		}
		if want := entries(all[:10_000]); !slices.Equal(listed, want) {
			t.Fatalf("%d keys listed, want %d with version and size", len(listed), len(want))
		}
		if n := server.Stats().Calls["list"]; n != 20 {
			t.Errorf("%d list calls, want 10 pages and 10 empty ones", n)
		}
		same(t, mustGet(t, c, listed), all[:10_000])
		if n := server.Stats().Calls["get"]; n != 100 {
			t.Errorf("%d get calls, want 100", n)
		}
		if err := c.Delete(t.Context(), listed); err != nil {
			t.Fatal(err)
		}
		if n := server.Stats().Calls["delete"]; n != 1 || len(server.Dump()) != 1 {
			t.Errorf("%d delete calls, %d keys left", n, len(server.Dump()))
		}
	})
}

// Values that are too large for one response are fetched in several, whether or not their sizes are known.
func TestLargeSnapshotsAreCut(t *testing.T) {
	c, server := standIn(t, kv.Config{AnswerLimit: 25 << 10})
	c.getBytes = 20 << 10
	all := values(5, 4<<10)
	if err := c.Put(t.Context(), all); err != nil {
		t.Fatal(err)
	}
	same(t, mustGet(t, c, entries(all)), all)
	if n := server.Stats().Calls["get"]; n != 2 {
		t.Errorf("%d gets for sizes that are known, want 2", n)
	}
	blind := entries(all)
	for i := range blind {
		blind[i].Size = 1 // a stale size, from an older version of the value
	}
	same(t, mustGet(t, c, blind), all) // after a 413, the request is halved until it fits
	if n := server.Stats().Calls["get"]; n != 5 {
		t.Errorf("%d gets for sizes that are not known, want 3", n-2)
	}
}

// A large snapshot can be written and read over a connection that takes a second for each MiB. No request is large enough for a proxy to reject it.
func TestASlowLineHasTimeForALargeSnapshot(t *testing.T) {
	seeds.SkipSlow(t)
	synctest.Test(t, func(t *testing.T) {
		c := clientOf(t, roundTrip(func(r *http.Request) (*http.Response, error) {
			takes := cmp.Or(r.ContentLength>>20, 20) // an answer has 20 MiB
			if r.ContentLength > 50e6 {
				t.Errorf("%s sends %d bytes at once", r.URL.Path, r.ContentLength)
			}
			select {
			case <-time.After(time.Duration(takes) * time.Second):
				return respond(r, 200, `{"success":true}`), nil
			case <-r.Context().Done():
				return nil, r.Context().Err()
			}
		}), nil)
		large, data := make([]persist.Value, 10), make([]byte, persist.MaxValue)
		for i := range large {
			large[i] = persist.Value{Key: fmt.Sprint(i), Data: data}
		}
		if err := c.Put(t.Context(), large); err != nil {
			t.Error(err)
		}
		unknown := entries(values(maxGetKeys, 0)) // the listing reported no sizes
		if err := c.Get(t.Context(), unknown, nil); err != nil {
			t.Error(err)
		}
	})
}

// A server that is not Cloudflare may send an endless response.
func TestAnEndlessAnswerFillsNoMemory(t *testing.T) {
	for status, most := range map[int]int64{200: 35 << 20, 400: 1 << 20} {
		const size = 40 << 20
		left := &io.LimitedReader{R: zeros{}, N: size}
		c := clientOf(t, roundTrip(func(r *http.Request) (*http.Response, error) {
			res := respond(r, status, "")
			res.Body = io.NopCloser(left)
			return res, nil
		}), nil)
		if err := c.Put(t.Context(), values(1, 1)); err == nil || size-left.N > most {
			t.Errorf("%d bytes of an answer with status %d were read: %v", size-left.N, status, err)
		}
	}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { clear(b); return len(b), nil }

// A write that KV has acknowledged is visible to every reader once the lag has passed. The fallback copy in Redis is deleted at that point.
func TestAWriteShowsAfterTheLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := standIn(t, kv.Config{Lag: time.Minute}) // as Cloudflare documents it
		all := values(1, 10)
		if err := c.Put(t.Context(), all); err != nil {
			t.Fatal(err)
		}
		time.Sleep(c.Lag())
		same(t, mustGet(t, c, entries(all)), all)
	})
}

// A value that can never be stored is named in the error, costs no call, and does not keep other values from being stored.
func TestOneBadValueSpoilsNoOther(t *testing.T) {
	c, server := standIn(t, kv.Config{})
	all := values(4, 10)
	all[1].Data = make([]byte, 4<<20+1)
	all[2].Key = strings.Repeat("k", 513)
	err := c.Put(t.Context(), all)
	var some *persist.Partial
	if !errors.As(err, &some) || len(some.Keys) != 2 || some.Keys[all[1].Key].Kind != persist.Rejected || some.Keys[all[2].Key].Kind != persist.Rejected {
		t.Fatalf("got %v, want two keys rejected", err)
	}
	same(t, mustGet(t, c, entries(all[:1])), all[:1])
	if n := server.Stats().Calls["put"]; n != 1 {
		t.Errorf("%d puts, want 1", n)
	}
}

// A value that the server rejects does not make other values fail. The bulk request is halved until that value is isolated, with a bounded number of
// calls.
func TestTheCulpritOfARejectedBulkIsFound(t *testing.T) {
	server := kv.New(kv.Config{Token: secret})
	picky := roundTrip(func(r *http.Request) (*http.Response, error) {
		body, again := readBody(t, r)
		if strings.Contains(body, ":00037:") {
			return respond(r, http.StatusBadRequest, `{"success":false,"errors":[{"code":10047,"message":"no"}],"messages":[],"result":null}`), nil
		}
		return server.RoundTripper().RoundTrip(again)
	})
	c := clientOf(t, picky, nil)
	all := values(64, 10)
	err := c.Put(t.Context(), all)
	var some *persist.Partial
	if !errors.As(err, &some) || len(some.Keys) != 1 || some.Keys[all[37].Key].Kind != persist.Rejected {
		t.Fatalf("got %v, want one key rejected", err)
	}
	if n := len(server.Dump()); n != 63 {
		t.Errorf("%d stored, want 63", n)
	}
}

// Other servers may omit fields that are documented as optional, or add undocumented ones.
func TestAnswersOfOtherServers(t *testing.T) {
	ctx := context.Background()
	var body string
	c := clientOf(t, roundTrip(func(r *http.Request) (*http.Response, error) { return respond(r, 200, body), nil }), nil)
	put := func() error { return c.Put(ctx, []persist.Value{{Key: "a"}, {Key: "b"}}) }
	for _, body = range []string{
		`{"success":true}`,
		`{"success":true,"result":null,"errors":null,"messages":null,"result_info":null}`,
		`{"success":true,"errors":[],"messages":[{"code":1,"message":"m"}],"result":{},"new":1}`,
		`{"success":true,"result":{"successful_key_count":2,"unsuccessful_keys":[]}}`,
		`{"success":true,"result":{"successful_key_count":2}}`,
		`{"success":true,"result":{"unsuccessful_keys":null}}`,
	} {
		if err := put(); err != nil {
			t.Errorf("put, answered %s: %v", body, err)
		}
	}
	for _, body = range []string{
		`{"success":true,"result":{"successful_key_count":1}}`,
		`{"success":true,"result":{"successful_key_count":1,"unsuccessful_keys":["c"]}}`,
		`{"success":true,"result":"done"}`,
	} {
		if err := put(); persist.KindOf(err) != persist.Unknown {
			t.Errorf("put, answered %s: %v, want unknown", body, err)
		}
	}
	for want, bodies := range map[string][]string{
		"": {`{"success":true}`, `{"success":true,"result":{"values":null}}`, `{"success":true,"result":{"values":{"a":null,"b":{"value":null,"metadata":null}}}}`},
		"a:1:x ": {
			`{"success":true,"result":{"values":{"a":{"value":"eA==","metadata":{"v":"1","n":1}}}}}`,
			`{"success":true,"result":{"values":{"a":{"value":"eA==","metadata":{"v":1,"n":1,"z":{}},"expiration":1.5e9},"c":"eA=="}}}`,
		},
		"a:0:x ": {
			`{"success":true,"result":{"values":{"a":"eA==","b":null}}}`,
			`{"success":true,"result":{"values":{"a":{"value":"eA=="}}}}`,
			`{"success":true,"result":{"values":{"a":{"value":"eA==","metadata":"text"}}}}`,
			`{"success":true,"result":{"values":{"a":{"value":"eA==","metadata":{"v":"-1"}}}}}`,
			`{"success":true,"result":{"values":{"a":{"value":"eA==","metadata":[1]}}}}`,
		},
		"a:0:no base64! ": {`{"success":true,"result":{"values":{"a":"no base64!"}}}`},
	} {
		for _, body = range bodies {
			got := ""
			for key, v := range mustGet(t, c, []persist.Entry{{Key: "a"}, {Key: "b"}}) {
				got += fmt.Sprintf("%s:%d:%s ", key, v.Version, v.Data)
			}
			if got != want {
				t.Errorf("get, answered %s: %q, want %q", body, got, want)
			}
		}
	}
	for _, body = range []string{
		`{"success":true,"result":[{"name":"a"}]}`,
		`{"success":true,"result":[{"name":"a","expiration":1.5e9,"metadata":null}],"result_info":{"count":1}}`,
		`{"success":true,"result":[{"name":"a","metadata":{"v":[],"n":"x"}}],"result_info":{"cursor":null}}`,
	} {
		if got, err := c.List(ctx, ""); err != nil || !slices.Equal(got, []persist.Entry{{Key: "a"}}) {
			t.Errorf("list, answered %s: %v, %v", body, got, err)
		}
	}
	body = `{"success":true,"result":[],"result_info":{"cursors":{"after":"same"}}}`
	if _, err := c.List(ctx, ""); persist.KindOf(err) != persist.Failed {
		t.Errorf("a listing that does not advance: %v", err)
	}
}

// The base URL is honoured exactly: host, path, with or without the slash.
func TestTheBaseURLIsHonoured(t *testing.T) {
	for base, want := range map[string]string{
		"":                              "https://api.cloudflare.com/client/v4/accounts/account/storage/kv/namespaces/namespace/",
		"https://kv.example/client/v4":  "https://kv.example/client/v4/accounts/account/storage/kv/namespaces/namespace/",
		"https://kv.example/client/v4/": "https://kv.example/client/v4/accounts/account/storage/kv/namespaces/namespace/",
		"http://127.0.0.1:8787":         "http://127.0.0.1:8787/accounts/account/storage/kv/namespaces/namespace/",
	} {
		var asked []string
		transport := roundTrip(func(r *http.Request) (*http.Response, error) {
			asked = append(asked, r.Method+" "+r.URL.String())
			if r.Header.Get("Authorization") != "Bearer "+secret {
				t.Errorf("authorization is %q", r.Header.Get("Authorization"))
			}
			return respond(r, 200, `{"success":true}`), nil
		})
		c, err := New(Config{AccountID: "account", NamespaceID: "namespace", Token: secret, BaseURL: base, HTTPClient: &http.Client{Transport: transport}})
		if err != nil {
			t.Fatal(err)
		}
		rested(c.budget)
		c.Put(t.Context(), []persist.Value{{Key: "a"}})
		c.Get(t.Context(), []persist.Entry{{Key: "a"}}, nil)
		c.List(t.Context(), "p:")
		c.Delete(t.Context(), []persist.Entry{{Key: "a"}})
		if wanted := []string{"PUT " + want + "bulk", "POST " + want + "bulk/get", "GET " + want + "keys?prefix=p%3A", "POST " + want + "bulk/delete"}; !slices.Equal(asked, wanted) {
			t.Errorf("base %q: asked %v, want %v", base, asked, wanted)
		}
	}
}
