package speed_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

// BenchmarkWaiters divides the CPU time of a take on a node with 4,096 waiters by that on a node
// without any. The waiters come from eight addresses and 64 tenants. It also checks that one more
// waiter is denied, and that a settlement still succeeds.
func BenchmarkWaiters(b *testing.B) {
	needs(b, "wrk", "taskset")
	dir := b.TempDir()
	config := writeFile(b, dir, "edge.yaml", "limits: [{name: one, capacity: 100, refill_rate: 10}, {name: slots, capacity: 1, in_flight: true}]")
	var servers [2]server
	var addr string
	for i := range servers {
		addr = process.FreeAddr(b)
		servers[i].url = "http://" + addr
		servers[i].start(b, process.Binary(b), "--config", config, "--data-dir", filepath.Join(dir, fmt.Sprint(i)), "--http", addr,
			"--gossip", process.FreeAddr(b), "--grpc", process.FreeAddr(b), "--metrics-port", "0")
		await(b, servers[i].url+"/readyz", "")
	}
	send := func(i int, path string) net.Conn {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(2+i%8))}}
		c, err := dialer.DialContext(b.Context(), "tcp", addr)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { c.Close() })
		fmt.Fprintf(c, "POST /v1/%s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\nX-RateLimit-Wait: 10m\r\nX-RateLimit-Tenant: %d\r\n\r\n", path, addr, i%64)
		return c
	}
	want := func(status string, c net.Conn) (id string) {
		_ = c.SetDeadline(time.Now().Add(10 * time.Second))
		response, err := io.ReadAll(c)
		head, body, _ := strings.Cut(string(response), "\r\n\r\n")
		var reserved struct{ ID string }
		if !strings.HasPrefix(head, "HTTP/1.1 "+status) || json.Unmarshal([]byte(body), &reserved) != nil {
			b.Fatalf("got %s (%v); want %s", response, err, status)
		}
		return reserved.ID
	}
	const reserve = "wait/reserve/slots/model?ttl=10m"
	running, first := want("200", send(0, reserve)), send(0, reserve)
	time.Sleep(time.Second)
	for i := range 4095 {
		send(i, reserve)
	}
	time.Sleep(2 * time.Second)
	script := writeFile(b, dir, "wrk.lua", fmt.Sprintf(wrkScript, "POST /v1/take/one/u123 HTTP/1.1\r\nHost: a\r\n\r\n"))
	var ns [2][]float64
	for round := range 4 * *rounds * b.N {
		i := (round + 1) / 2 % 2
		ns[i] = append(ns[i], servers[i].cpuPerRequest(b, script, time.Second, 0))
	}
	want("429", send(0, reserve))
	want("200", send(0, "settle/"+running))
	want("200", first)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(medianRatio(ns[1], ns[0]), "with/without")
}
