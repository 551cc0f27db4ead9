package process_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"github.com/openclaw/edge/testnet/internal/cgroup"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const floodConfig = `version: 1
keys: {org: {header: X-Org}}
limits:
  - {name: rate, key: org, capacity: 1000, refill_rate: 1/d, max_buckets: 16000000}
  - {name: quota, key: org, capacity: 1000, window: lifetime}
  - {name: sliding, key: org, capacity: 1000, window: day, sliding: true}
  - {name: votes, key: org, capacity: 1000000000, refill_rate: 1000000}
plans: {pro: {quota: {capacity: 2000}}}
ratings: {limit: votes}
`

var floodLimits = []string{"rate", "quota", "sliding"}

// startWithMemory starts a node in a child of the test's memory cgroup. Where it cannot create one,
// as with cgroup v2, the node gets only --max-memory.
func startWithMemory(t *testing.T, o process.Options, bytes int) *process.Node {
	o.Config, o.Flags = floodConfig, []string{"--max-memory", fmt.Sprint(bytes)}
	o.Env = []string{"OPENCLAW_REDIS=" + process.FreeAddr(t)}
	enter, ok := cgroup.WithMemory(t, bytes)
	if !ok {
		return process.Start(t, o)
	}
	o.Binary, o.Flags = filepath.Join(t.TempDir(), "edge"), []string{"--max-memory", "auto"}
	script := fmt.Sprintf("#!/bin/sh -e\n%s\nexec '%s' \"$@\"\n", enter, process.Binary(t))
	if err := os.WriteFile(o.Binary, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return process.Start(t, o)
}

// sendKeys takes from count new keys through the Redis port, which is the fastest way to flood a node.
func sendKeys(t *testing.T, n *process.Node, first, count, keyBytes int, limits ...string) {
	converse(t, strings.TrimPrefix(n.Env[0], "OPENCLAW_REDIS="), func(w io.Writer) {
		for i := range count {
			fmt.Fprintf(w, "TAKE %s %0*d\r\n", limits[i%len(limits)], keyBytes, first+i)
		}
		fmt.Fprint(w, "PING\r\n")
	}, func(r *bufio.Reader) error {
		for {
			line, err := r.ReadSlice('\n')
			if err != nil || string(line) == "+PONG\r\n" {
				return err
			}
			if line[0] == '-' {
				return fmt.Errorf("the reply is %s", line)
			}
		}
	})
}

// pipeline sends count POST requests.
func pipeline(t *testing.T, n *process.Node, count int, request func(i int) (path, body string)) {
	converse(t, n.HTTP, func(w io.Writer) {
		for i := range count {
			path, body := request(i)
			fmt.Fprintf(w, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n%s", path, len(body), body)
		}
	}, func(r *bufio.Reader) error {
		for range count {
			res, err := http.ReadResponse(r, nil)
			if err != nil {
				return err
			}
			res.Body.Close()
			if res.StatusCode != http.StatusOK && res.StatusCode != http.StatusInsufficientStorage {
				return fmt.Errorf("the status is %s", res.Status)
			}
		}
		return nil
	})
}

// converse sends requests on one connection, without waiting for their responses.
func converse(t *testing.T, address string, send func(io.Writer), receive func(*bufio.Reader) error) {
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Error(err)
		return
	}
	defer conn.Close()
	go func() {
		w := bufio.NewWriterSize(conn, 64<<10)
		send(w)
		_ = w.Flush() // the reader reports a failure
	}()
	if err := receive(bufio.NewReaderSize(conn, 64<<10)); err != nil {
		t.Error(err)
	}
}

func liveKeys(n *process.Node, limit string) float64 {
	return n.Metric(`openclaw_token_bucket_live_keys{bucket="` + limit + `"}`)
}

func checkPeak(t *testing.T, n *process.Node, when string, limit int) {
	t.Helper()
	p, err := procfs.NewProc(n.PID())
	if err != nil {
		t.Fatalf("%s has died %s: %v", n.Node, when, err)
	}
	status, err := p.NewStatus()
	t.Logf("%s, %s: the peak is %d MiB", n.Node, when, status.VmHWM>>20)
	if err != nil || status.VmHWM >= uint64(limit) {
		t.Errorf("it must be below %d MiB (%v)", limit>>20, err)
	}
}

func TestThreeNodesSurviveAFloodWithinTheirMemory(t *testing.T) {
	tier.Full(t)
	subjects := 60_000 // the full nodes reject them all
	if os.Getenv("OPENCLAW_LONG") != "" {
		subjects = 6_000_000
	}
	t.Run("keys", func(t *testing.T) { floodThreeNodes(t, 6_000_000, subjects) })
	t.Run("subjects", func(t *testing.T) { floodThreeNodes(t, 0, 600_000) })
}

func floodThreeNodes(t *testing.T, keys, subjects int) {
	const memory = 256 << 20
	var nodes []*process.Node
	var join []string
	for i := range 3 {
		nodes = append(nodes, startWithMemory(t, process.Options{Node: fmt.Sprint("edge-", i), Join: join}, memory))
		join = append(join, nodes[i].Gossip)
	}
	ledger := map[string]float64{}
	for i := range 30 {
		ledger[fmt.Sprint(floodLimits[i%3], "/customer-", i)] = 1000
	}
	if status, body, err := nodes[0].Do("PUT", "/-/plans/org=paying?plan=pro", nodes[0].Token()); status != http.StatusOK {
		t.Fatalf("%d %s %v", status, body, err)
	}
	check := func(when string) {
		spendAndCompare(t, nodes, ledger)
		for _, n := range nodes {
			n.Eventually(10*time.Minute, "takes a snapshot", n.Snapshot)
			checkPeak(t, n, when, memory)
		}
	}
	flood := func(send func(at int, n *process.Node)) {
		var all sync.WaitGroup
		for at, n := range nodes {
			all.Go(func() { send(at, n) })
		}
		all.Wait()
	}
	spendAndCompare(t, nodes, ledger)
	flood(func(at int, n *process.Node) { sendKeys(t, n, at*keys, keys/3, 16, floodLimits...) })
	check("after the keys")
	flood(func(at int, n *process.Node) {
		pipeline(t, n, subjects/3, func(i int) (string, string) { return fmt.Sprintf("/v1/ratings/%016d", at*subjects+i), `{"vote":1}` })
	})
	ledger["quota/paying"] = 2000
	check("after the subjects")

	nodes[1].Kill()
	nodes[1].Restart()
	nodes[1].Ready(5 * time.Minute)
	check("after a restart")
	nodes[2].Stop()
	nodes[2].Wipe()
	nodes[2].Restart()
	nodes[2].Ready(5 * time.Minute)
	check("after a replacement")
	for _, n := range nodes {
		n.Eventually(time.Minute, "reports full memory", func() bool { return n.Metric("openclaw_memory_full") == 1 })
		t.Logf("%s holds %.0f buckets and %.0f subjects", n.Node, liveKeys(n, "rate")+liveKeys(n, "quota")+liveKeys(n, "sliding"), n.Metric("openclaw_ratings_subjects"))
	}
}

// spendAndCompare takes from each bucket of the ledger through every node, and waits until all
// nodes have the ledger's balances.
func spendAndCompare(t *testing.T, nodes []*process.Node, ledger map[string]float64) {
	for bucket := range ledger {
		limit, key, _ := strings.Cut(bucket, "/")
		for _, n := range nodes {
			if taken, _ := n.Take(limit, key); !taken.Allowed {
				t.Fatalf("%s does not allow %s", n.Node, bucket)
			}
			ledger[bucket]--
		}
	}
	for bucket, balance := range ledger {
		limit, key, _ := strings.Cut(bucket, "/")
		for _, n := range nodes {
			n.Eventually(5*time.Minute, fmt.Sprint("has ", balance, " in ", bucket), func() bool { return n.Tokens(limit, key) == balance })
		}
	}
}

func TestHowManyBucketsFit(t *testing.T) {
	tier.Full(t)
	for memory, promised := range map[int]int{256 << 20: 650_000, 1 << 30: 3_500_000} {
		n := startWithMemory(t, process.Options{}, memory)
		sendKeys(t, n, 0, promised*11/10, 16, "rate")
		n.Eventually(10*time.Minute, "takes a snapshot", n.Snapshot)
		held := 0
		n.Eventually(10*time.Minute, "is scraped", func() bool { held = int(liveKeys(n, "rate")); return held > 0 })
		checkPeak(t, n, fmt.Sprint("with ", held, " buckets"), memory)
		n.Eventually(10*time.Minute, "is full", func() bool { return n.Metric("openclaw_memory_full") == 1 })
		if held < promised {
			t.Errorf("%d MiB should be full with about %d buckets", memory>>20, promised)
		}
		n.Kill()
	}
}
