package speed_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// BenchmarkSmallBuckets divides the CPU time of three nodes in one region by that of the build in
// OPENCLAW_BASELINE. One node gets all requests. Takes from nearly empty buckets are sent to its
// peers at once, and the other loads must not pay for that.
func BenchmarkSmallBuckets(b *testing.B) {
	baseline := os.Getenv("OPENCLAW_BASELINE")
	if baseline == "" {
		b.Skip("needs the path of another openclaw-edge in OPENCLAW_BASELINE")
	}
	for _, load := range []bucketLoad{
		{name: "small,saturated", limit: "capacity: 20, refill_rate: 1000", keys: 20_000, requests: 100_000, batch: 50},
		{name: "small,200/s", limit: "capacity: 20, refill_rate: 1000", keys: 20_000, requests: 600, batch: 1, gap: 5 * time.Millisecond},
		{name: "large,saturated", limit: "capacity: 1000000, refill_rate: 1000", keys: 20_000, requests: 100_000, batch: 50},
		{name: "denied,saturated", limit: "capacity: 1, refill_rate: 1/d", keys: 10, requests: 200_000, batch: 50},
	} {
		b.Run(load.name, func(b *testing.B) {
			byTurns(b, 5, func() float64 { return load.cpu(b, process.Binary(b)) }, func() float64 { return load.cpu(b, baseline) })
		})
	}
}

// bucketLoad is requests for a cycle of keys, pipelined in batches.
type bucketLoad struct {
	name, limit           string
	keys, requests, batch int
	gap                   time.Duration // between two batches
}

// cpu starts a cluster, and returns the CPU time that the load costs it.
func (l bucketLoad) cpu(b *testing.B, binary string) float64 {
	var all server
	var first *process.Node
	for i := range 3 {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Config: "limits: [{name: api, " + l.limit + "}]", Binary: binary}
		if i > 0 {
			o.Join = []string{first.Gossip}
		}
		n := process.Start(b, o)
		defer n.Kill()
		all.pids = append(all.pids, n.PID())
		if i == 0 {
			first = n
		}
	}
	time.Sleep(2 * time.Second) // until the nodes hear each other, they relay all changes
	before := all.cpu(b)
	each(b, first, 1, func(c *caller, _ int) {
		began := time.Now()
		for sent := 0; sent < l.requests && !b.Failed(); sent += l.batch {
			l.sendBatch(c, sent)
			time.Sleep(time.Until(began.Add(l.gap * time.Duration(1+sent/l.batch))))
		}
	})
	time.Sleep(200 * time.Millisecond) // the peers merge the last takes
	return all.cpu(b) - before
}

func (l bucketLoad) sendBatch(c *caller, from int) {
	var requests strings.Builder
	for i := range l.batch {
		fmt.Fprintf(&requests, "POST /v1/take/api/key-%012d HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n", (from+i)%l.keys)
	}
	_, err := io.WriteString(c.conn, requests.String())
	for i := 0; i < l.batch && err == nil; i++ {
		var response *http.Response
		if response, err = http.ReadResponse(c.in, nil); err == nil {
			_, err = io.Copy(io.Discard, response.Body)
		}
	}
	if err != nil {
		c.b.Error(err)
	}
}
