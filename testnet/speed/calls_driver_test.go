package speed_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/middleware"
)

const (
	driverEnv = "TEST_BINARY_IS_DRIVER" // names the interface that the test binary calls instead of running tests
	callers   = 32
	patience  = time.Minute // no call may time out on a busy machine
)

// sender makes a call with keys and subjects from key, and reports whether it was allowed. It
// belongs to one goroutine, and ends the driver's process on an error.
type sender func(c call, key func() string) (allowed bool)

// runDriver runs the jobs on its standard input.
func runDriver(name, endpointsJSON string) {
	var at endpoints
	exitOn(json.Unmarshal([]byte(endpointsJSON), &at))
	newSender := map[string]func(endpoints) sender{
		"http": httpSender, "grpc": grpcSender, "resp": respSender, "redis": redisSender, "caddy": caddySender,
		"embedded": embeddedSender, "go": clientSender,
	}[name]
	if name == "embedded" {
		embeddedNode = startEmbedded(at)
	}
	// Connect at the first job, because a node closes a new connection that stays silent.
	senders := sync.OnceValue(func() []sender { return several(callers, func() sender { return newSender(at) }) })
	var names []string
	for jobs := json.NewDecoder(os.Stdin); jobs.More(); {
		var j job
		exitOn(jobs.Decode(&j))
		if len(names) != j.Keys {
			names = keyNames(j.Keys)
		}
		active := senders()
		if name == "embedded" && j.Limit != "strict" { // these calls never block, and would starve the node's own goroutines
			active = active[:1]
		}
		fmt.Println(j.repeat(active, func() string { return names[rand.N(len(names))] }))
	}
}

// repeat returns the number of calls that the senders make in the job's time.
func (j job) repeat(senders []sender, key func() string) int64 {
	var calls atomic.Int64
	var done atomic.Bool
	time.AfterFunc(time.Duration(j.Seconds*float64(time.Second)), func() { done.Store(true) })
	var all sync.WaitGroup
	for _, send := range senders {
		all.Go(func() {
			for again := true; again; again = !done.Load() {
				if allowed := send(j.call, key); allowed == j.Denied {
					log.Fatalf("%+v: allowed is %v", j.call, allowed)
				}
				calls.Add(1)
			}
		})
	}
	all.Wait()
	return calls.Load()
}

func keyNames(count int) []string {
	names := make([]string, count)
	for i := range names {
		names[i] = "u" + strconv.Itoa(i)
	}
	return names
}

func several[T any](count int, next func() T) []T {
	values := make([]T, count)
	for i := range values {
		values[i] = next()
	}
	return values
}

func exitOn(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func orExit[T any](value T, err error) T {
	exitOn(err)
	return value
}

// visit returns a request for middleware to decide, and the value of its header X-User.
func visit() (r *http.Request, user *string) {
	r = httptest.NewRequest(http.MethodGet, "/orders", nil)
	r.Header.Set("X-User", "")
	return r, &r.Header["X-User"][0]
}

// The senders of a driver share one node, or one client.
var (
	embeddedNode *node.Node
	goClient     *client.Client
)

func startEmbedded(at endpoints) *node.Node {
	cfg, _, err := config.Read(at.Config)
	exitOn(err)
	cfg.Node, cfg.DataDir = "edge-1", at.DataDir
	cfg.HTTP, cfg.Gossip = at.HTTP, at.Gossip
	cfg.GRPC, cfg.MetricsPort = at.GRPC, 0
	cfg.Logger = slog.New(slog.DiscardHandler)
	n := orExit(node.New(cfg))
	orExit(n.Start(context.Background()))
	return n
}

func embeddedSender(endpoints) sender {
	n, response := embeddedNode, http.Header{}
	r, user := visit()
	return func(c call, key func() string) bool {
		switch c.Op {
		case "check":
			*user = key()
			clear(response)
			return n.Admit(response, r, netip.IPv6Loopback(), middleware.Config{Limit: c.Limit, ConfiguredKeys: true}).Allowed
		case "charge":
			orExit(n.Charge(c.Limit, key(), 1))
			return true
		case "reserve":
			reserved := orExit(n.Reserve(c.Limit, key(), 1, time.Minute))
			return reserved.Take.Allowed && orExit(n.Settle(reserved.ID, 1)).Known
		case "vote":
			rater := key()
			return orExit(n.Rate(node.Ballot{Subject: key(), Vote: 1, Rater: rater, Payer: rater})).Take.Allowed
		case "ranking":
			page, _, err := n.Ranking(node.RankingQuery{Top: c.Count})
			return len(orExit(page, err)) == c.Count
		}
		if c.Limit == "group" {
			return orExit(n.Decide(node.Request{Limit: c.Limit, Key: key()})).Allowed
		}
		return orExit(n.Take(c.Limit, key(), 1)).Allowed
	}
}

func clientSender(at endpoints) sender {
	if goClient == nil {
		goClient = orExit(client.New(client.Config{Nodes: []string{"http://" + at.HTTP}, OnFailure: client.FailClosed, Timeout: patience}))
	}
	edge, ctx := goClient, context.Background()
	r, user := visit()
	return func(c call, key func() string) bool {
		switch c.Op {
		case "check":
			*user = key()
			return edge.DecideRequest(r, c.Limit, middleware.Config{ConfiguredKeys: true}).Allowed
		case "charge":
			return orExit(edge.Charge(ctx, c.Limit, key(), 1)) != nil
		case "reserve":
			return orExit(edge.WithReservation(ctx, client.Request{Limit: c.Limit, Key: key()}, time.Minute, func(*client.Scope) error { return nil })).Allowed
		case "vote":
			return orExit(edge.Vote(ctx, client.Ballot{Subject: key(), Vote: 1, Rater: key()})).Allowed
		case "lookup":
			return orExit(edge.Ratings(ctx, several(c.Count, key), ""))[0].Up > 0
		case "ranking":
			return len(orExit(edge.Ranking(ctx, client.RankingQuery{Top: c.Count})).Ratings) == c.Count
		}
		return orExit(edge.Decide(ctx, client.Request{Limit: c.Limit, Key: key()})).Allowed
	}
}
