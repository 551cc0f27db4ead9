// Package listen provides listeners with connection limits, so that no client and no listener can
// use up the process's file descriptors.
package listen

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/internal/diagnostics/handshake"
	"github.com/openclaw/edge/node/internal/frontend/connmem"
)

// Each listener may use a share of the process's file descriptors, and each client address a share
// of the listener's connections. Excess connections are closed at once. One client therefore cannot
// lock out others, and a full API listener does not affect metrics scrapes, or gossip, stores and
// files, which use the descriptors that the listeners leave.
//
//	           descriptors    at most
//	API        1/2            16384 connections
//	gRPC       1/8             4096
//	metrics    1/16             256
//	Redis      1/8             4096
//	socket     1/8             4096, all counted as one address: see OnSocket
//
// One address may use an eighth of a listener's connections. A loopback address may use a quarter,
// because it may be a proxy that carries all traffic. For IPv6, a /64 counts as one address. Many
// subscribers have hundreds of /64s, so a full listener closes its longest-idle connection to admit
// a new one. The listeners of a node also share a memory allowance; see memory.go.
var (
	API     = Share{"http", 2, 16384}
	GRPC    = Share{"grpc", 8, 4096}
	Metrics = Share{"metrics", 16, 256}
	Redis   = Share{"redis", 8, 4096}
)

// Share is how many connections a listener may have open.
type Share struct {
	listener string
	part     int // the listener may use 1/part of the file descriptors
	most     int
}

const (
	addressPart  = 8
	loopbackPart = 4
	leastShare   = 4 // the lowest connection limit for one address
)

// The variable began is the origin for the monotonic timestamps in conn.idle.
var began = time.Now()

// listener is a net.Listener that closes connections beyond its Share. The server that uses it is
// responsible for closing it.
type listener struct {
	net.Listener
	name    string
	most    int
	refused *prometheus.CounterVec // by listener and reason
	log     *slog.Logger
	warned  map[string]time.Time // time of the last warning, by reason; used only by Accept

	pool      *connmem.Pool // nil: memory does not limit the connections
	connBytes int64         // the cost of a new connection in pool

	report handshake.Report // nil without TLS

	stopped    atomic.Bool   // StopAccepting has been called
	accepted   chan struct{} // tells StopAccepting that Accept has returned its last connection
	closed     chan struct{}
	markClosed func()

	mu   sync.Mutex // guards what follows
	open map[*conn]struct{}
	from map[netip.Addr]int // number of open connections per address

	held     int // number of connections with a request that waits for tokens; see Hold
	heldFrom map[netip.Addr]int
}

// NewRefused returns the metric that counts refused connections, by listener and reason.
func NewRefused() *prometheus.CounterVec {
	c := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "openclaw_connections_refused_total",
		Help: "Connections that were closed immediately or could not be accepted, by listener and reason.",
	}, []string{"listener", "reason"})
	for _, share := range []Share{API, GRPC, Metrics, Redis} {
		for _, reason := range []string{"address", "total", "error"} {
			c.WithLabelValues(share.listener, reason)
		}
	}
	return c
}

// On listens on a TCP address, with the connection limit given by share. refused must come from
// NewRefused.
func On(address string, share Share, refused *prometheus.CounterVec, log *slog.Logger) (net.Listener, error) {
	var config net.ListenConfig
	config.SetMultipathTCP(false) // Linux does not support the socket filter of emptyBacklog with it
	l, err := config.Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", share.listener, err)
	}
	return newListener(l, share, refused, log), nil
}

func newListener(l net.Listener, share Share, refused *prometheus.CounterVec, log *slog.Logger) *listener {
	closed := make(chan struct{})
	return &listener{
		Listener: l, name: share.listener, most: min(openFiles()/share.part, share.most),
		refused: refused, log: log, warned: make(map[string]time.Time), open: make(map[*conn]struct{}), from: make(map[netip.Addr]int),
		heldFrom: make(map[netip.Addr]int),
		accepted: make(chan struct{}, 1), closed: closed, markClosed: sync.OnceFunc(func() { close(closed) }),
	}
}

// Accept returns the next connection that is within the limits, and closes those that are not.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			if !errors.Is(err, net.ErrClosed) {
				l.refuse("error", "cannot accept connections; if the process is out of file descriptors, raise the limit (ulimit -n, LimitNOFILE)", "err", err)
			} else if l.stopped.Load() {
				l.awaitClose()
			}
			return nil, err
		}
		address := sourceOf(c.RemoteAddr())
		held := &conn{stream: c.(stream), of: l, address: address, opened: int64(time.Since(began)), quiet: l.name == GRPC.listener || l.name == Redis.listener}
		held.trace.Start(held, l.report)
		reason := l.admit(held)
		if isFull := reason == "total" || reason != "" && l.Addr().Network() == "unix"; isFull && l.closeIdle() {
			reason = l.admit(held)
		}
		switch {
		case reason != "":
			c.Close()
			l.refuse(reason, "too many open connections; rejecting new ones", "address", address, "most", l.most, "most_of_address", l.shareOf(address))
		case !l.fitsInMemory(held):
			held.Close()
			l.refuse("total", "too many busy connections for --max-memory; rejecting new ones", "address", address)
		default:
			return held, nil
		}
	}
}

// ReportTo implements handshake.Port.
func (l *listener) ReportTo(report handshake.Report) { l.report = report }

// closeIdle closes the connection that has been idle longest, and reports whether it has closed one.
func (l *listener) closeIdle() bool {
	var longest *conn
	since := int64(math.MaxInt64)
	l.mu.Lock()
	for c := range l.open {
		if at := c.idle.Load(); at != 0 && at < since {
			longest, since = c, at
		}
	}
	l.mu.Unlock()
	return longest != nil && longest.Close() == nil
}

// refuse counts a refused connection, and logs a warning at most once a minute for each reason.
func (l *listener) refuse(reason, message string, args ...any) {
	l.refused.WithLabelValues(l.name, reason).Inc()
	if now := time.Now(); now.Sub(l.warned[reason]) >= time.Minute {
		l.warned[reason] = now
		l.log.Warn(l.name+": "+message, args...)
	}
}

// shareOf returns the maximum number of open connections for an address.
func (l *listener) shareOf(address netip.Addr) int {
	if address.IsLoopback() {
		return max(leastShare, l.most/loopbackPart)
	}
	return max(leastShare, l.most/addressPart)
}

// admit registers c as open and returns "", or returns the limit that c would exceed: "address" or
// "total".
func (l *listener) admit(c *conn) (reason string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.from[c.address] >= l.shareOf(c.address):
		return "address"
	case len(l.open) >= l.most:
		return "total"
	}
	l.open[c] = struct{}{}
	l.from[c.address]++
	return ""
}

// sourceOf returns the address under which a connection is counted. For IPv6, that is its /64 prefix.
func sourceOf(remote net.Addr) netip.Addr {
	a := remote.(*net.TCPAddr).AddrPort().Addr().Unmap().WithZone("")
	if a.Is6() && !a.IsLoopback() {
		a = netip.PrefixFrom(a, 64).Masked().Addr()
	}
	return a
}

// stream is a TCP or Unix connection. The fast path needs its descriptor, and net/http its CloseWrite.
type stream interface {
	net.Conn
	syscall.Conn
	CloseRead() error
	CloseWrite() error
}

type conn struct {
	stream
	of      *listener
	address netip.Addr   // the address under which it is counted
	idle    atomic.Int64 // when it became idle, in nanoseconds since the process started; 0 while it is busy
	opened  int64        // when it was accepted, in the same unit
	isHTTP2 atomic.Bool  // known from its first request on
	holds   int          // see Hold; guarded by of.mu
	quiet   bool         // its server does not call NoteIdle, so it counts as idle since its last read
	usage   connmem.Usage
	trace   handshake.Trace
}

// Trace is for handshake.Of.
func (c *conn) Trace() *handshake.Trace { return &c.trace }

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.stream.Read(b)
	c.trace.Read(b[:n])
	c.usage.NoteBuffers(n)
	isMultiplexed := c.isHTTP2.Load() || c.of.name == GRPC.listener // its bytes need not belong to a request
	if n > 0 && !isMultiplexed {
		c.usage.SetBusy(true)
	}
	if c.quiet {
		c.idle.Store(int64(time.Since(began)))
	}
	return n, err
}

// NoteIdle is for use as http.Server.ConnState. It records when a connection becomes idle. A new
// connection is idle until its first request begins.
func NoteIdle(c net.Conn, state http.ConnState) {
	b, ok := c.(*conn)
	if !ok {
		if b = unwrap(c); b == nil {
			return
		}
		if secure, ok := c.(*tls.Conn); ok && state == http.StateActive && !b.isHTTP2.Load() {
			b.isHTTP2.Store(secure.ConnectionState().NegotiatedProtocol == "h2")
		}
	}
	switch state {
	case http.StateNew: // it is still busy if the fast path has handed over a request
		b.idle.Store(int64(time.Since(began)))
		b.usage.NoteBuffers(netHTTPBuffers)
	case http.StateIdle:
		b.idle.Store(int64(time.Since(began)))
		b.usage.SetBusy(false)
	case http.StateActive:
		b.trace.Used()
		b.usage.SetBusy(true)
		b.idle.Store(0)
	}
}

// unwrap returns the accepted connection below a TLS connection, or below one that package lane has
// handed over. It returns nil if there is none.
func unwrap(c net.Conn) *conn {
	if outer, wraps := c.(interface{ NetConn() net.Conn }); wraps {
		return unwrap(outer.NetConn())
	}
	accepted, _ := c.(*conn)
	return accepted
}

// Close closes the connection, and frees its slot in the listener. It may be called more than once.
func (c *conn) Close() error {
	err := c.stream.Close()
	if !c.quiet {
		c.trace.Closed()
	}
	c.of.pool.Remove(c)
	c.of.mu.Lock()
	defer c.of.mu.Unlock()
	if _, counted := c.of.open[c]; counted {
		delete(c.of.open, c)
		c.of.from[c.address]--
		if c.of.from[c.address] == 0 {
			delete(c.of.from, c.address)
		}
	}
	return err
}
