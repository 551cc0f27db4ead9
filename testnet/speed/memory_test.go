package speed_test

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

var keyCount = flag.Int("keys", million, "number of keys in BenchmarkMemory and BenchmarkHeapGrowth, a multiple of 100")

// BenchmarkMemory reports the highest resident memory of any of three nodes. Each key is used
// through one node or through all three. Takes then continue for three snapshots, which cause the peak.
func BenchmarkMemory(b *testing.B) {
	for _, through := range []int{1, 3} {
		b.Run(fmt.Sprint("through=", through), func(b *testing.B) {
			c := startFilled(b, process.Options{}, through)
			for began := time.Now(); time.Since(began) < 35*time.Second && !b.Failed(); time.Sleep(time.Second) {
				c.send(b, 10_000, takeBatch)
			}
			var peak float64
			for _, n := range c.nodes {
				peak = max(peak, peakResident(b, n.PID()))
			}
			b.ReportMetric(peak/1e6, "peak-MB")
			b.ReportMetric(0, "ns/op")
		})
	}
}

// BenchmarkHeapGrowth divides the CPU time of three full nodes by that of nodes whose heap may
// double between collections. The latter run the program in OPENCLAW_BASELINE, if that is set. The
// cluster that is not being measured only saves its last changes.
func BenchmarkHeapGrowth(b *testing.B) {
	ours := startFilled(b, process.Options{}, 3)
	theirs := startFilled(b, process.Options{Binary: os.Getenv("OPENCLAW_BASELINE"), Env: []string{"GOGC=100"}}, 3)
	for _, load := range []struct {
		name  string
		keys  int
		batch func(*caller, int)
	}{{"take", 30_000, takeBatch}, {"reserve+settle", 5_000, reserveBatch}} {
		b.Run(load.name, func(b *testing.B) {
			// A median of rounds would hide the rounds with a collection, so this compares all the
			// time that the clusters have used.
			us, them := ours.cpu(b), theirs.cpu(b)
			const rounds = 10
			for range rounds {
				ours.send(b, load.keys, load.batch)
				theirs.send(b, load.keys, load.batch)
			}
			us, them = ours.cpu(b)-us, theirs.cpu(b)-them
			b.ReportMetric(us/them, "of-theirs")
			b.ReportMetric(us/float64(rounds*load.keys), "ns/op")
		})
	}
}

// filled is three nodes with default settings, which hold a bucket for each key.
type filled struct {
	server
	nodes   []*process.Node
	through int // how many nodes take from each key
	sent    int // batches so far
}

const batchSize = 100

func startFilled(b *testing.B, o process.Options, through int) *filled {
	c := &filled{through: through}
	o.Config = `limits: [{name: hourly, capacity: 1000, refill_rate: 1/h, max_buckets: 16000000}]`
	for i := range 3 {
		o.Node = fmt.Sprint("edge-", i+1)
		n := process.Start(b, o)
		o.Join = []string{n.Gossip}
		c.nodes, c.pids = append(c.nodes, n), append(c.pids, n.PID())
	}
	c.send(b, through**keyCount, takeBatch)
	for _, n := range c.nodes {
		n.Eventually(2*time.Minute, "has all takes", func() bool {
			return n.Metric(`openclaw_token_bucket_current_tokens{bucket="hourly"}`) == float64((1000-through)**keyCount)
		})
	}
	return c
}

// send runs batches for the next keys, in a cycle. If keys use several nodes, each pass through the
// keys moves them to the next node.
func (c *filled) send(b *testing.B, keys int, batch func(c *caller, firstKey int)) {
	perPass := *keyCount / batchSize
	from := c.sent
	c.sent += keys / batchSize
	var g sync.WaitGroup
	for node, n := range c.nodes {
		g.Go(func() {
			each(b, n, 1, func(conn *caller, _ int) {
				for i := from; i < c.sent && !b.Failed(); i++ {
					if (i%perPass+i/perPass%c.through)%len(c.nodes) == node {
						batch(conn, i%perPass*batchSize)
					}
				}
			})
		})
	}
	g.Wait()
}

func takeBatch(c *caller, firstKey int) {
	var requests []string
	for i := range batchSize {
		requests = append(requests, fmt.Sprintf("/v1/take/hourly/key-%012d", firstKey+i))
	}
	c.post(requests)
}

func reserveBatch(c *caller, firstKey int) {
	var requests []string
	for i := range batchSize {
		requests = append(requests, fmt.Sprintf("/v1/reserve/hourly/key-%012d?cost=2", firstKey+i))
	}
	for i, body := range c.post(requests) {
		id, _, _ := strings.Cut(strings.TrimPrefix(body, `{"id":"`), `"`)
		requests[i] = "/v1/settle/" + id + "?used=1"
	}
	c.post(requests)
}

// post pipelines a request for each path, and returns the bodies of the responses. All must have
// status 200.
func (c *caller) post(paths []string) (bodies []string) {
	const rest = " HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n"
	if _, err := io.WriteString(c.conn, "POST "+strings.Join(paths, rest+"POST ")+rest); err != nil {
		c.b.Error(err)
		return nil
	}
	for range paths {
		response, err := http.ReadResponse(c.in, nil)
		if err != nil {
			c.b.Error(err)
			return nil
		}
		body, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			c.b.Errorf("%s %s: %v", response.Status, body, err)
			return nil
		}
		bodies = append(bodies, string(body))
	}
	return bodies
}

// peakResident returns the highest resident memory that a process has had, in bytes.
func peakResident(b *testing.B, pid int) float64 {
	peak, err := readPeakResident(pid)
	if err != nil {
		b.Fatal(err)
	}
	return peak
}

func readPeakResident(pid int) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, line, _ := strings.Cut(string(status), "VmHWM:")
	var kib float64
	_, err = fmt.Sscan(line, &kib)
	return kib * 1024, err
}
