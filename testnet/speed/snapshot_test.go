package speed_test

import (
	"bufio"
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

const million = 1_000_000

// BenchmarkDuringSnapshot compares the latency of takes while a million buckets are saved with
// their latency just afterwards.
func BenchmarkDuringSnapshot(b *testing.B) {
	n := process.Start(b, process.Options{Config: `{limits: [{name: hourly, capacity: 1000, refill_rate: 100/h, max_buckets: 2000000}], persist: {snapshot_every: 1h}}`})
	each(b, n, 4, func(c *caller, from int) {
		for i := from; i < million; i += 4 * 100 {
			for j := range 100 {
				c.send(i + 4*j)
			}
			for range 100 {
				c.receive()
			}
		}
	})
	n.Snapshot()
	var medians, slowest []float64
	for range 7 * b.N {
		var saved atomic.Bool
		began := time.Now()
		go func() { n.Snapshot(); saved.Store(true) }()
		during := waits(b, n, saved.Load)
		end := time.Now().Add(time.Since(began))
		after := waits(b, n, func() bool { return time.Now().After(end) })
		medians = append(medians, during[len(during)/2]/after[len(after)/2])
		slowest = append(slowest, during[len(during)*999/1000]/after[len(after)*999/1000])
	}
	slices.Sort(medians)
	slices.Sort(slowest)
	b.ReportMetric(medians[len(medians)/2], "median-of-quiet")
	b.ReportMetric(slowest[len(slowest)/2], "p99.9-of-quiet")
	b.ReportMetric(0, "ns/op")
}

// waits runs takes from eight callers until done returns true, and returns their sorted latencies.
func waits(b *testing.B, n *process.Node, done func() bool) []float64 {
	var mu sync.Mutex
	var all []float64
	each(b, n, 8, func(c *caller, _ int) {
		var mine []float64
		for !done() {
			began := time.Now()
			c.send(rand.Intn(million))
			c.receive()
			mine = append(mine, time.Since(began).Seconds())
			time.Sleep(time.Duration(rand.Intn(1000)) * time.Microsecond)
		}
		mu.Lock()
		defer mu.Unlock()
		all = append(all, mine...)
	})
	slices.Sort(all)
	return all
}

type caller struct {
	b    *testing.B
	conn net.Conn
	in   *bufio.Reader
}

// each runs work concurrently for the given number of callers, each with its own connection.
func each(b *testing.B, n *process.Node, callers int, work func(c *caller, number int)) {
	var g sync.WaitGroup
	for i := range callers {
		g.Go(func() {
			conn, err := net.Dial("tcp", n.HTTP)
			if err != nil {
				b.Error(err)
				return
			}
			defer conn.Close()
			work(&caller{b, conn, bufio.NewReader(conn)}, i)
		})
	}
	g.Wait()
}

func (c *caller) send(key int) {
	fmt.Fprintf(c.conn, "POST /v1/take/hourly/key-%012d HTTP/1.1\r\nHost: bench\r\n\r\n", key)
}

func (c *caller) receive() {
	answer, err := http.ReadResponse(c.in, nil)
	if err == nil {
		_, err = io.Copy(io.Discard, answer.Body)
	}
	if err != nil {
		c.b.Error(err)
	}
}
