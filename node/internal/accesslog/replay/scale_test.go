//go:build unix

package replay

import (
	"bytes"
	"fmt"
	"io"
	"runtime"
	"syscall"
	"testing"
	"time"
)

// steadyHit returns the i-th request of a log in which the keys take turns.
func steadyHit(i, keys int, gap time.Duration) hit {
	key := i * 7919 % keys
	at := time.Date(2030, 6, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(i) * gap)
	return hit{at: at, ip: fmt.Sprintf("198.18.%d.%d", key/256, key%256), method: "GET", path: "/products/shoes?page=2"}
}

// heapProbe is an empty reader that records the size of the live heap when it is read. Placed
// between parts of a log, it measures the heap at that point.
type heapProbe struct{ bytes int64 }

func (p *heapProbe) Read([]byte) (int, error) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	p.bytes = int64(m.HeapAlloc)
	return 0, io.EOF
}

// Each request comes after its key's bucket has expired, and in a new window.
func TestMemoryDoesNotGrowWithLines(t *testing.T) {
	const lines, keys = 50_000, 200
	cfg := parseConfig(t, "limits: [{name: a, key: ip, capacity: 5, refill_rate: 1}, {name: b, key: ip, capacity: 5, window: 15m}]")
	var log []byte
	for i := range lines {
		log = append(log, common(steadyHit(i, keys, 5*time.Second))+"\n"...)
	}
	var early, late heapProbe
	in := io.MultiReader(bytes.NewReader(log[:len(log)/5]), &early, bytes.NewReader(log[len(log)/5:]), &late)
	if _, err := Run(t.Context(), cfg, Options{Logs: []Log{{"log", in}}}); err != nil {
		t.Fatal(err)
	}
	runtime.KeepAlive(log)
	if grown := late.bytes - early.bytes; grown > 300_000 {
		t.Errorf("the heap grew by %d bytes for the same keys", grown)
	}
}

// BenchmarkReplay plays 100 requests a second from 10,000 addresses against one limit.
func BenchmarkReplay(b *testing.B) {
	cfg := parseConfig(b, "limits: [{name: per-ip, key: ip, capacity: 5, refill_rate: 30/h}]")
	for _, name := range []string{"combined", "caddy"} {
		for _, lines := range []int{100_000, 1_000_000} {
			b.Run(fmt.Sprintf("%s/%d", name, lines), func(b *testing.B) {
				var log []byte
				for i := range lines {
					log = append(log, logFormats[name].line(steadyHit(i, 10_000, 10*time.Millisecond))+"\n"...)
				}
				before := cpuTime()
				for b.Loop() {
					if _, err := Run(b.Context(), cfg, Options{Logs: []Log{{"log", bytes.NewReader(log)}}}); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(b.N*lines)/(cpuTime()-before).Seconds(), "lines/cpu-s")
			})
		}
	}
}

// cpuTime returns the CPU time of the process. It includes the garbage collector, and does not
// depend on what else the machine runs.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
