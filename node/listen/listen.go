// Package listen accepts connections, and leaves room for others: no client, and no listener, can use up the files of the process.
package listen

import (
	"context"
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
)

// Each listener has a share of the files that the process may open, and each address a share of the
// listener's. Connections beyond are closed at once: so one client turns nobody else away, and a
// full API neither the scrape nor gossip, stores and files, which have what the listeners leave.
//
//	           of the files   at most
//	API        1/2            16384 connections, some 10 kB each
//	gRPC       1/8             4096
//	metrics    1/16             256
//	Redis      1/8             4096
//	socket     1/8             4096, all of one address: see OnSocket
//
// Of it an address has an eighth, and a loopback address a quarter: behind that may be a proxy with
// everybody's requests. Of IPv6, an address is a /64. Many subscribers have hundreds of those: so when a
// listener is full, the connection that has been idle for longest gives way to a new one.
var (
	API     = Share{"http", 2, 16384}
	GRPC    = Share{"grpc", 8, 4096}
	Metrics = Share{"metrics", 16, 256}
	Redis   = Share{"redis", 8, 4096}
)

// Share is how many connections a listener may have open.
type Share struct {
	listener string
	part     int // 1/part of the files
	most     int
}

const (
	addressPart  = 8
	loopbackPart = 4
	leastShare   = 4 // connections of one address
)

// began is for times that are compared with each other only.
var began = time.Now()

// listener closes the connections beyond its share. Its server closes it.
type listener struct {
	net.Listener
	name    string
	most    int
	refused *prometheus.CounterVec // by listener and reason
	log     *slog.Logger
	warned  map[string]time.Time // when last, by reason; Accept's alone

	mu   sync.Mutex // guards what follows
	open map[*conn]struct{}
	from map[netip.Addr]int // how many of them each address has

	held     int // see Hold
	heldFrom map[netip.Addr]int
}

// NewRefused counts the connections that there was no room for.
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

// On listens with a share of the process's files. refused is of NewRefused.
func On(address string, share Share, refused *prometheus.CounterVec, log *slog.Logger) (net.Listener, error) {
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", address)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", share.listener, err)
	}
	return newListener(l, share, refused, log), nil
}

func newListener(l net.Listener, share Share, refused *prometheus.CounterVec, log *slog.Logger) *listener {
	return &listener{
		Listener: l, name: share.listener, most: min(openFiles()/share.part, share.most),
		refused: refused, log: log, warned: make(map[string]time.Time), open: make(map[*conn]struct{}), from: make(map[netip.Addr]int),
		heldFrom: make(map[netip.Addr]int),
	}
}

// Accept is the next connection that there is room for.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			if !errors.Is(err, net.ErrClosed) {
				l.refuse("error", "cannot accept connections; if the process is out of file descriptors, raise the limit (ulimit -n, LimitNOFILE)", "err", err)
			}
			return nil, err
		}
		address := sourceOf(c.RemoteAddr())
		held := &conn{stream: c.(stream), of: l, address: address, quiet: l.name == GRPC.listener || l.name == Redis.listener}
		reason := l.admit(held)
		if isFull := reason == "total" || reason != "" && l.Addr().Network() == "unix"; isFull && l.closeIdle() {
			reason = l.admit(held)
		}
		if reason == "" {
			return held, nil
		}
		c.Close()
		l.refuse(reason, "too many open connections; rejecting new ones", "address", address, "most", l.most, "most_of_address", l.shareOf(address))
	}
}

// closeIdle closes the connection that has been idle for longest, if any is.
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

// refuse counts, and warns once a minute.
func (l *listener) refuse(reason, message string, args ...any) {
	l.refused.WithLabelValues(l.name, reason).Inc()
	if now := time.Now(); now.Sub(l.warned[reason]) >= time.Minute {
		l.warned[reason] = now
		l.log.Warn(l.name+": "+message, args...)
	}
}

// shareOf is how many connections an address may have open.
func (l *listener) shareOf(address netip.Addr) int {
	if address.IsLoopback() {
		return max(leastShare, l.most/loopbackPart)
	}
	return max(leastShare, l.most/addressPart)
}

// admit counts a connection until it is closed, or tells why there is no room for it.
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

// sourceOf is the address that a connection counts for.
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
	CloseWrite() error
}

type conn struct {
	stream
	of      *listener
	address netip.Addr   // that it counts for
	idle    atomic.Int64 // since when, in ns since began; 0: busy
	holds   int          // see Hold; guarded by of.mu
	quiet   bool         // its server does not say when it is idle: it is since it was last read
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.stream.Read(b)
	if c.quiet {
		c.idle.Store(int64(time.Since(began)))
	}
	return n, err
}

// NoteIdle is an http.Server's ConnState. A new connection is idle until its first request begins.
func NoteIdle(c net.Conn, state http.ConnState) {
	b, ok := c.(*conn)
	if !ok {
		if outer, wraps := c.(interface{ NetConn() net.Conn }); wraps { // TLS, or one that began in the lane
			NoteIdle(outer.NetConn(), state)
		}
		return
	}
	switch state {
	case http.StateNew, http.StateIdle:
		b.idle.Store(int64(time.Since(began)))
	case http.StateActive:
		b.idle.Store(0)
	}
}

// Close may be called more than once.
func (c *conn) Close() error {
	err := c.stream.Close()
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
