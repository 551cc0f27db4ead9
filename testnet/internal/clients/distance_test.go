package clients

import (
	"net"
	"slices"
	"sync"
	"time"
)

// distantListener delays all that its connections send, without slowing them down.
type distantListener struct {
	net.Listener
	distance time.Duration
}

func (l distantListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil || l.distance == 0 {
		return conn, err
	}
	return &distantConn{Conn: conn, distance: l.distance}, nil
}

type distantConn struct {
	net.Conn
	distance time.Duration

	mu      sync.Mutex
	pending [][]byte
}

func (c *distantConn) Write(data []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pending = append(c.pending, slices.Clone(data))
	time.AfterFunc(c.distance, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		_, _ = c.Conn.Write(c.pending[0])
		c.pending = c.pending[1:]
	})
	return len(data), nil
}
