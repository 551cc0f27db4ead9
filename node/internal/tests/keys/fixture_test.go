package keys

import (
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
)

const (
	name     = "throttle" // of every limit; CL.THROTTLE requires it
	capacity = 10000
)

// These are the results that a call can have, apart from bucket keys and HTTP statuses.
const (
	accepted = "" // the call has succeeded; fixture.observe then finds out which bucket it used
	blocked  = "blocked"
	none     = "none"
	unsent   = "unsent"
)

// fixture is a node with one limit, and its clients. Each limit has its own node, because votes use
// one limit per node, and blocks apply to all.
type fixture struct {
	limitCase
	t      *testing.T
	node   *inside.Node
	limit  *limit.Limit
	names  []string // of the key's parts
	places []string
	stop   func()

	url, token string
	http       *http.Transport
	redis      *redis.Client
	envoy      ratelimitv3.RateLimitServiceClient

	// marks holds the usage that each bucket is given between calls. No two buckets have the same,
	// so the usage that a read-only call returns shows which bucket it has read.
	marks map[string]int64
}

func start(t *testing.T, c limitCase) *fixture {
	f := &fixture{limitCase: c, t: t, marks: map[string]int64{}, http: new(http.Transport)}
	period := "window: 3650d" // top-ups need a quota
	if c.sized {
		period = "refill_rate: 2/h"
	}
	text := fmt.Sprintf("version: 1\n%sratings: {limit: %s}\nlimits:\n  - {name: %[2]s, capacity: %d, %s}\n",
		namedKeys, name, capacity, strings.Join(append(c.settings(), period), ", "))
	cfg, _, err := config.Parse("edge.yaml", []byte(text))
	f.must(err)
	f.names, f.places = cfg.Limits[0].KeyNames()
	if len(f.names) == 0 { // global
		f.names, f.places = []string{"key"}, []string{"global"}
	}
	cfg = nodetest.Local(cfg, nodetest.Disk(t))
	cfg.File, cfg.Redis, cfg.Envoy = "", "127.0.0.1:0", map[string][]config.EnvoyRule{}
	for _, d := range f.descriptors() {
		cfg.Envoy[d.domain] = []config.EnvoyRule{{Limit: name, Match: d.match, Override: d.match == nil}}
	}
	n, at, stop := nodetest.Start(t, cfg, inside.New)
	nodetest.Eventually(t, "the node accepts charges and resets", func() bool { return n.KnowsTime() && n.CaughtUp() })
	token, err := os.ReadFile(cfg.DataFile("operator.token"))
	f.must(err)
	conn, err := grpc.NewClient(at.GRPC, grpc.WithTransportCredentials(insecure.NewCredentials()))
	f.must(err)
	f.node, f.limit, f.url, f.token = n, n.Find(name), "http://"+at.HTTP, strings.TrimSpace(string(token))
	f.redis, f.envoy = redis.NewClient(&redis.Options{Addr: at.Redis, MaxRetries: -1}), ratelimitv3.NewRateLimitServiceClient(conn)
	f.stop = func() {
		f.http.CloseIdleConnections()
		f.redis.Close()
		conn.Close()
		stop()
	}
	for _, customer := range c.blocks {
		header := http.Header{"Authorization": {"Bearer " + f.token}}
		if result, body := f.send("PUT", "/-/plans/"+url.PathEscape(customer), header, `{"blocked":"test"}`); result != accepted {
			t.Fatalf("blocking %s: %s", customer, body)
		}
	}
	return f
}

func (f *fixture) must(err error) {
	if err != nil {
		f.t.Helper()
		f.t.Fatalf("%s: %v", f.limitCase, err)
	}
}

// observe adds to a call's result the keys of the buckets that the call has changed. It then resets
// their usage to the values in f.marks.
func (f *fixture) observe(result string) string {
	var changed []string
	keys, _ := f.node.BucketKeys(f.limit, 0, math.MaxInt)
	for _, key := range keys {
		used := f.used(key)
		if used == f.marks[key] {
			continue
		}
		if f.marks[key] == 0 && !f.limit.Exempts(key) { // Adjust cannot add usage to an exempt address, so its bucket stays at 0
			f.marks[key] = 2 * int64(len(f.marks)+1)
		}
		f.node.Adjust(name, key, f.marks[key]-used)
		if f.used(key) != f.marks[key] {
			f.t.Fatalf("%s: cannot restore the usage of the bucket %s", f.limitCase, quote(key))
		}
		changed = append(changed, quote(key))
	}
	slices.Sort(changed)
	if result != accepted {
		changed = slices.Insert(changed, 0, result)
	}
	if changed == nil {
		return none
	}
	return strings.Join(changed, " and ")
}

// used returns the usage of a bucket. It rounds the result, because sized limits refill a little
// during the test.
func (f *fixture) used(key string) int64 {
	return int64(math.Round(f.node.LookAt(f.limit.For(key), key).Used.Tokens()))
}

// marked identifies the bucket that a call has read, given the usage that the call returned. It
// returns the quoted key with that usage in f.marks.
func (f *fixture) marked(used float64) string {
	for key, mark := range f.marks {
		if mark != 0 && mark == int64(math.Round(used)) {
			return quote(key)
		}
	}
	return none
}

// send makes an HTTP request to the node.
func (f *fixture) send(method, target string, header http.Header, body string) (result string, response []byte) {
	r, err := http.NewRequestWithContext(f.t.Context(), method, f.url+target, strings.NewReader(body))
	f.must(err)
	for field, values := range header {
		if strings.ContainsFunc(values[0], func(c rune) bool { return c < ' ' && c != '\t' }) {
			return unsent, nil
		}
		r.Header[field] = values
	}
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	res, err := f.http.RoundTrip(r)
	f.must(err)
	defer res.Body.Close()
	response, err = io.ReadAll(res.Body)
	f.must(err)
	return resultOfResponse(res.StatusCode, res.Header, response), response
}

func resultOfResponse(status int, header http.Header, body []byte) string {
	switch {
	case status == http.StatusOK:
		return accepted
	case header.Get(api.HeaderReason) == blocked || strings.Contains(string(body), `"reason":"blocked"`):
		return blocked
	}
	return strconv.Itoa(status)
}

// resultOf returns the result of a Go call.
func (f *fixture) resultOf(err error) string {
	var refusal *api.Refusal
	switch {
	case !errors.As(err, &refusal):
		f.must(err)
		return accepted
	case refusal.Reason == api.ReasonBlocked:
		return blocked
	}
	return strconv.Itoa(refusal.Status)
}

// command sends a Redis command whose reply begins with 1 if it is denied. No bucket runs empty, so
// only a block denies.
func (f *fixture) command(words ...string) string {
	args := make([]any, len(words))
	for i, word := range words {
		args[i] = word
	}
	reply, err := f.redis.Do(f.t.Context(), args...).Result()
	if errors.As(err, new(redis.Error)) {
		return "ERR"
	}
	f.must(err)
	if numbers, ok := reply.([]any); ok && numbers[len(numbers)-5] == int64(1) {
		return blocked
	}
	return accepted
}
