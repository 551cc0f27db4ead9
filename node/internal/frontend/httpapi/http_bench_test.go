package httpapi_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// BenchmarkHTTPTakeShareOfBare reports the throughput of takes over loopback, as a percentage of the throughput of a bare net/http handler
// with a body of the same size. The clients use almost no CPU. They alternate between the servers in short turns, so that other work on the
// machine slows all servers equally. %noise compares two bare servers with each other.
//
//	go test -run - -bench HTTPTakeShare -benchtime 5s -count 6 ./node/internal/frontend/httpapi
func BenchmarkHTTPTakeShareOfBare(b *testing.B) {
	servers := [][]net.Conn{dial(b, takeServer(b)), dial(b, bareServer(b)), dial(b, bareServer(b))}
	shares := make([][]float64, 2)
	for i := 0; b.Loop(); i++ {
		spent := make([]float64, len(servers))
		for j := range servers {
			which := (i + j) % len(servers) // rotate the order of the servers, too
			began := time.Now()
			ask(b, servers[which], takeRequest, 10)
			spent[which] = time.Since(began).Seconds()
		}
		for j := range shares {
			shares[j] = append(shares[j], 100*spent[1]/spent[2*j])
		}
	}
	for j, name := range []string{"%ofbare", "%noise"} {
		slices.Sort(shares[j])
		b.ReportMetric(shares[j][len(shares[j])/2], name)
	}
	b.ReportMetric(0, "ns/op")
}

func takeServer(b *testing.B) string {
	cfg := fixture.Config(b)
	cfg.Limits[0].Capacity = crdt.MaxCapacity
	return harness.StartNode(b, cfg).HTTPAddr
}

func bareServer(b *testing.B) string {
	body := []byte(`{"allowed":true,"limit":"per-user","key":"alice","cost":1,"remaining":999999999,"capacity":1000000000,"refill_rate":10,"retry_after_ms":0,"backup":false}` + "\n")
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.Write(body)
	}))
	b.Cleanup(srv.Close)
	return srv.Listener.Addr().String()
}

func dial(b *testing.B, addr string) []net.Conn {
	conns := make([]net.Conn, 16)
	for i := range conns {
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { conn.Close() })
		conns[i] = conn
	}
	return conns
}

const takeRequest = "POST /v1/take/per-user/alice HTTP/1.1\r\nHost: bench\r\nContent-Length: 0\r\n\r\n"

// ask sends a request n times in sequence on each connection. The connections run concurrently.
func ask(b *testing.B, conns []net.Conn, text string, n int) {
	request := []byte(text)
	var done sync.WaitGroup
	for _, conn := range conns {
		done.Go(func() {
			in := bufio.NewReader(conn)
			for range n {
				_, err := conn.Write(request)
				if err == nil {
					err = readResponse(in)
				}
				if err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	done.Wait()
}

// readResponse reads a response that has a Content-Length. It supports only the HTTP syntax that the servers of this benchmark use.
func readResponse(in *bufio.Reader) error {
	length := -1
	for first := true; ; first = false {
		line, err := in.ReadSlice('\n')
		if err != nil {
			return err
		}
		if first && !strings.HasPrefix(string(line), "HTTP/1.1 200") {
			return fmt.Errorf("answered %s", line)
		}
		if n, ok := strings.CutPrefix(string(line), "Content-Length: "); ok {
			length, _ = strconv.Atoi(strings.TrimSpace(n))
		}
		if len(line) == 2 {
			break
		}
	}
	_, err := in.Discard(length)
	return err
}
