package speed_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/testnet/process"
)

const (
	takeoverRoundTrip = 150 * time.Millisecond
	takeoverMissed    = 1000 // items that the successor does not get from the coordinator
	takeoverToken     = "the-public-token-of-this-benchmark"
	takeoverConfig    = `
gossip: {keys: ["` + process.GossipKey + `"]}
api: {token_env: API_TOKEN, require_token: false}
keys: {org: {header: X-Org}}
limits:
  - {name: daily, key: org, counts: tokens, capacity: 1000000, window: day, strict: true}
  - {name: rate, key: org, counts: tokens, capacity: 1000000, refill_rate: 1/m, strict: true}
groups: {chat: [daily, rate]}`
)

// BenchmarkTakeover measures the time from a kill -9 of the coordinator to the next allowed
// request, on three nodes that are 150 ms apart over real TCP. It reports the medians for 2,000 and
// 200,000 strict items, and their ratio. It needs root.
func BenchmarkTakeover(b *testing.B) {
	small, large := takeoverTime(b, 2000), takeoverTime(b, 200_000)
	b.ReportMetric(small, "s-small")
	b.ReportMetric(large, "s-large")
	b.ReportMetric(large/small, "large/small")
	b.ReportMetric(0, "ns/op")
}

func takeoverTime(b *testing.B, items int) float64 {
	var seconds []float64
	for range 3 {
		seconds = append(seconds, takeOverOnce(b, items).Seconds())
	}
	b.Logf("%d items: %.2f s", items, seconds)
	return median(seconds)
}

func takeOverOnce(b *testing.B, items int) time.Duration {
	network := process.NewNetwork(b, 3)
	var nodes []*process.Node
	var join []string
	for i := range 3 {
		m := network.Machine(i)
		n := process.Start(b, process.Options{Node: fmt.Sprint("edge-", i), Region: fmt.Sprint("r", i), Machine: m, Join: join,
			Config: takeoverConfig, Env: []string{"OPENCLAW_REDIS=" + m.Addr + ":6379", "API_TOKEN=" + takeoverToken}})
		defer n.Kill()
		nodes, join = append(nodes, n), []string{n.Gossip}
	}
	reserveMany(b, nodes[0], "old", items-takeoverMissed)
	far := separate(b, nodes, takeoverRoundTrip)
	time.Sleep(5 * time.Second) // for gossip to measure the distance

	i := slices.IndexFunc(nodes, func(n *process.Node) bool { return n.Metric("openclaw_strict_coordinator") == 1 })
	if i < 0 || nodes[i].Metric("openclaw_strict_voters") != 3 {
		b.Fatal("there is no coordinator with three voters")
	}
	coordinator := nodes[i]
	successor := slices.Delete(slices.Clone(nodes), i, i+1)[0]
	far.cut.Store(&[2]string{coordinator.Machine.Addr, successor.Machine.Addr})
	reserveMany(b, coordinator, "new", takeoverMissed)
	crashed := time.Now()
	coordinator.Kill()
	client := redisOf(successor)
	defer client.Close()
	successor.Eventually(time.Minute, "allows a request", func() bool { return allows(b.Context(), client, "TAKE", "daily", "probe", 1) == nil })
	return time.Since(crashed)
}

const takeoverConnections = 200

func redisOf(n *process.Node) *goredis.Client {
	return goredis.NewClient(&goredis.Options{Addr: n.Machine.Addr + ":6379", Password: takeoverToken,
		PoolSize: takeoverConnections, ReadTimeout: 10 * time.Second, MaxRetries: -1})
}

func allows(ctx context.Context, client *goredis.Client, command ...any) error {
	reply, err := client.Do(ctx, command...).Slice()
	if err == nil && reply[len(reply)-5] != int64(0) { // the ID of a reservation precedes the five integers
		err = fmt.Errorf("%v is denied: %v", command, reply)
	}
	return err
}

// reserveMany adds the given number of strict items. Each key gets two buckets and eight reservations.
func reserveMany(b *testing.B, n *process.Node, prefix string, items int) {
	client := redisOf(n)
	defer client.Close()
	var callers errgroup.Group
	callers.SetLimit(takeoverConnections)
	for i := range items * 4 / 10 {
		callers.Go(func() error {
			return allows(b.Context(), client, "RESERVE", "chat", fmt.Sprint("org=", prefix, i/4), "ttl=30m", "tokens=50")
		})
	}
	if err := callers.Wait(); err != nil {
		b.Fatal(err)
	}
}
