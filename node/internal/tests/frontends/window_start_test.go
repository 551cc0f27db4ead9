package frontends

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// oneConnection is a listener that accepts what is in the channel.
type oneConnection chan net.Conn

func (l oneConnection) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}
func (oneConnection) Close() error   { return nil }
func (oneConnection) Addr() net.Addr { return new(net.TCPAddr) }

// takersOf returns a function for each front end that takes a token of the limit a, with a key of
// its own.
func takersOf(o *harness.Operator) (takers map[string]func() bool, end func()) {
	s := o.Server()
	server, client := net.Pipe()
	listener := make(oneConnection, 1)
	listener <- server
	close(listener)
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.ServeRedis(context.Background(), listener) })
	end = func() {
		client.Close()
		serving.Wait()
	}
	return map[string]func() bool{
		"Go": func() bool {
			d, _ := o.Take("a", "go", 1)
			return d.Allowed
		},
		"HTTP": func() bool { return fixture.Serve(s, "POST /v1/take/a/http", "localhost").Code == 200 },
		"Envoy": func() bool {
			q := &ratelimitv3.RateLimitRequest{Domain: "edge", Descriptors: []*fixture.DescriptorPB{fixture.Descriptor("org", "envoy")}}
			got, _ := s.Envoy.ShouldRateLimit(context.Background(), q)
			return got.GetOverallCode() == ratelimitv3.RateLimitResponse_OK
		},
		"Redis": func() bool {
			fmt.Fprint(client, "TAKE a redis\r\n")
			reply := make([]byte, 256)
			n, _ := client.Read(reply)
			return strings.HasPrefix(string(reply[:n]), "*5\r\n:0")
		},
	}, end
}

func TestAWindowOpensExactlyAtItsAnnouncedReset(t *testing.T) {
	for length, windows := range map[time.Duration]int{time.Second: 15, time.Minute: 2} {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			time.Sleep(7 * time.Millisecond) // so that no periodic tick falls on the start of a window
			nodes, machines := harness.Operators(t, net, 1, fmt.Sprintf(`limits: [{name: a, key: org, capacity: 1, window: %v}]
envoy: {domains: {edge: [{match: [{key: org}], limit: a}]}}`, length))
			defer harness.StopAll(machines...)
			takers, end := takersOf(nodes[0])
			defer end()
			for range windows {
				reset := time.Now().Truncate(length).Add(length)
				nodes[0].Want("POST /v1/take/a/other", `"resets_at":"`+reset.UTC().Format(time.RFC3339))
				var callers sync.WaitGroup
				for name, take := range takers {
					callers.Go(func() {
						take()
						time.Sleep(time.Until(reset) - time.Microsecond)
						isEarly := take()
						time.Sleep(time.Until(reset))
						if isOnTime := take(); isEarly || !isOnTime || !time.Now().Equal(reset) {
							t.Errorf("%v, %s: allowed before the reset: %v, at it: %v, after %v", length, name, isEarly, isOnTime, time.Since(reset))
						}
					})
				}
				callers.Wait()
			}
		})
	}
}
