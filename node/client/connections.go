package client

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/persist/dial"
)

// spareSockets are for checks and observations, and for connections that are being closed.
const spareSockets = 64

const idleFor = time.Minute // then a connection is closed

// connections are the pools of a client. With Config.Transport, they are that transport or its clones.
type connections struct {
	// net/http dials for each request that finds no idle connection, even if one is free a moment
	// later. So only the size of a pool keeps a burst to a nearby node from opening hundreds.
	// The calls that exceed it, which the window admits for a distant node, use overflow.
	calls, overflow *http.Client
	inCalls         atomic.Int32 // the requests that use calls

	queues *http.Client // for waits
	long   *http.Client // for calls with a long description, if Config.Transport may use HTTP/2

	dialer   dial.Dialer
	timeouts sync.Map     // by host name, an *atomic.Int64 that counts the timeouts of its open connections
	sockets  atomic.Int64 // that are open or connecting
	adding   sync.Mutex   // so that no socket is opened while room is being made for another
}

// newConnections expects the defaults in cfg, except that of MaxConns.
func newConnections(cfg Config) *connections {
	c := new(connections)
	if cfg.Transport != nil {
		c.long = httpClient(http1Transport(cfg.Transport))
	} else {
		budget := cmp.Or(cfg.MaxConns*len(cfg.Nodes), cfg.MaxConns, maxWindow) + cfg.MaxWaits + spareSockets
		if cfg.MaxConns == 0 {
			c.overflow = httpClient(c.newPool(cfg, maxWindow-minWindow, budget))
		}
		cfg.Transport = c.newPool(cfg, cmp.Or(cfg.MaxConns, minWindow), budget)
	}
	c.calls = httpClient(cfg.Transport)
	c.queues = httpClient(queueTransport(cfg))
	return c
}

func httpClient(transport http.RoundTripper) *http.Client {
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// newPool returns a pool with size connections for each node. Once the client has budget sockets,
// it closes the idle ones, which are then those to a node that is no longer in use.
//
// It uses HTTP/1.1, which gives up a connection with the call that timed out. HTTP/2 would stay on
// a dead one. It ignores the environment's proxy, which is for other hosts than the nodes.
func (c *connections) newPool(cfg Config, size, budget int) *http.Transport {
	connecting := max(cfg.Timeout, connectWithin) // net/http continues to connect after a call has given up
	c.dialer.Timeout = connecting
	connect := func(ctx context.Context, network, address string) (net.Conn, error) {
		c.addSocket(budget)
		conn, err := c.dialer.DialContext(ctx, network, address)
		if err != nil {
			c.sockets.Add(-1)
			return nil, err
		}
		host, _, _ := net.SplitHostPort(address)
		timeouts := c.timeoutsOf(host)
		return &countedConn{Conn: conn, uncount: sync.OnceFunc(func() { c.sockets.Add(-1) }), timeouts: timeouts, expected: timeouts.Load()}, nil
	}
	secure := cfg.TLS.Clone()
	if secure != nil {
		secure.NextProtos = []string{"http/1.1"} // net/http adds h2 to a config that another transport uses
	}
	return &http.Transport{
		MaxConnsPerHost: size, MaxIdleConnsPerHost: size, IdleConnTimeout: idleFor,
		DialContext: connect, TLSClientConfig: secure, TLSHandshakeTimeout: connecting,
	}
}

func (c *connections) addSocket(budget int) {
	c.adding.Lock()
	defer c.adding.Unlock()
	if c.sockets.Add(1) > int64(budget) {
		c.closeIdle()
	}
}

type countedConn struct {
	net.Conn
	uncount func()

	timeouts *atomic.Int64 // of its host
	expected int64         // their number when this connection was opened
}

// timeoutsOf returns a new counter each time for an IP address, which cannot move.
func (c *connections) timeoutsOf(host string) *atomic.Int64 {
	if net.ParseIP(host) != nil {
		return new(atomic.Int64)
	}
	count, _ := c.timeouts.LoadOrStore(host, new(atomic.Int64))
	return count.(*atomic.Int64)
}

// Write fails once another connection to the same name has timed out, because this one may lead to
// a former address too. net/http then repeats the request, and has no way to close the idle
// connections of one host.
func (c *countedConn) Write(b []byte) (int, error) {
	if c.timeouts.Load() != c.expected {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(b)
}

func (c *countedConn) Close() error {
	c.uncount()
	return c.Conn.Close()
}

// acquire returns the pool for a call. Pass it to release once the response has been read.
func (c *connections) acquire(call call) *http.Client {
	switch {
	case call.queue != nil && call.takes():
		return c.queues
	case call.isLong() && c.long != nil:
		return c.long
	case c.inCalls.Add(1) > minWindow && c.overflow != nil:
		c.inCalls.Add(-1)
		return c.overflow
	}
	return c.calls
}

func (c *connections) release(pool *http.Client) {
	if pool == c.calls {
		c.inCalls.Add(-1)
	}
}

// closeIdle also cancels the attempts to connect that no call waits for.
func (c *connections) closeIdle() {
	for _, pool := range []*http.Client{c.calls, c.overflow, c.queues, c.long} {
		if pool != nil {
			pool.CloseIdleConnections()
		}
	}
}
