package client

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// allowAll responds like a ready node that allows every take.
func allowAll(conn net.Conn) {
	const body = `{"status":"ready","allowed":true,"limit":"api"}`
	for requests := bufio.NewReader(conn); ; {
		if _, err := http.ReadRequest(requests); err != nil {
			return
		}
		fmt.Fprintf(conn, "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	}
}

// A burst opens connections that no call ever uses, and they lead to the former address too.
func TestOneTimeoutGivesUpUnusedConnectionsToAFormerAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, err := New(Config{Nodes: []string{"http://edge.test"}, OnFailure: FailOpen, Timeout: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		defer time.Sleep(2 * idleFor)
		defer c.Close()

		var moved atomic.Bool
		var waited atomic.Int32
		c.conns.dialer.Resolve = func(context.Context, string, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("192.0.2.1")}, nil
		}
		c.conns.dialer.Connect = func(context.Context, string, string) (net.Conn, error) {
			time.Sleep(100 * time.Millisecond)
			near, far := net.Pipe()
			if moved.Load() {
				go allowAll(far)
				return near, nil
			}
			go func() {
				if n, _ := io.Copy(io.Discard, far); n > 0 {
					waited.Add(1)
				}
			}()
			return near, nil
		}

		impatient, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		var burst sync.WaitGroup
		for range 20 {
			burst.Go(func() { _, _ = c.Take(impatient, "api", "ann", 1) })
		}
		burst.Wait()
		time.Sleep(time.Second)

		moved.Store(true)
		for range 50 {
			_, err = c.Take(t.Context(), "api", "ann", 1)
			time.Sleep(100 * time.Millisecond)
		}
		if err != nil || waited.Load() != 1 {
			t.Errorf("%d requests have waited at the former address, want one; the last take returned %v", waited.Load(), err)
		}
	})
}
