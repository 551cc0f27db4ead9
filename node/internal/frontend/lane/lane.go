// Package lane is the HTTP fast path. It serves short HTTP/1.1 requests on their connection, at
// about half the CPU cost of net/http, and calls the same handler.
//
// It serves a GET or POST of up to 32 KiB for one of Config.Paths, with any percent-encoding, up to
// 100 header lines, and a body only if that follows the header promptly. Every connection starts
// on the fast path, the "lane". It is handed to net/http permanently at the first request of any
// other kind, such as one that is malformed, or has Connection: close, Transfer-Encoding or Expect.
//
// A handler must not change the request, and may keep only its strings. The request's context is
// never canceled. The response is sent when the handler returns. A panic with http.ErrAbortHandler
// closes the connection instead. Connection: close in a response ends the connection, but is left
// out while pipelined requests are waiting. A response always has a Content-Length, whereas
// net/http sends a long one in chunks.
//
//	lane.go      the listener
//	session.go   one connection, with or without TLS
//	request.go   parsing, and which requests the fast path serves
//	target.go    the request line
//	response.go  the response writer
//	socket_*.go  reading from and writing to the socket
package lane

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

// Listener serves connections on the fast path. Its Accept returns only those that must be handed
// to net/http. Closing it ends the fast path's connections, after responding to the requests that
// are being handled.
type Listener struct {
	Config
	accepted chan net.Conn
	failed   chan error
	closed   chan struct{}
	close    sync.Once
	endedAt  time.Time // when Close was called; set before closed is closed

	mu      sync.Mutex // guards what follows
	open    map[net.Conn]struct{}
	ending  bool
	running sync.WaitGroup
}

// Config configures a Listener.
type Config struct {
	net.Listener
	Handler http.Handler
	Paths   []string                       // path prefixes of the requests that the fast path serves
	State   func(net.Conn, http.ConnState) // like http.Server.ConnState
	Timeout time.Duration                  // time allowed to receive a request once it has begun
	Idle    time.Duration                  // maximum idle time between requests
	Log     *slog.Logger

	// TLS, if set, makes the listener terminate TLS. A connection that negotiates HTTP/2 goes to
	// net/http at once, so the server's TLSConfig must list h2.
	TLS *tls.Config
}

// Listen returns a Listener, and starts accepting connections in the background.
func Listen(cfg Config) *Listener {
	l := &Listener{Config: cfg, accepted: make(chan net.Conn), failed: make(chan error), closed: make(chan struct{}), open: map[net.Conn]struct{}{}}
	go l.run()
	return l
}

func (l *Listener) run() {
	for {
		c, err := l.Listener.Accept()
		if err == nil {
			l.serve(c)
			continue
		}
		select {
		case l.failed <- err:
		case <-l.closed:
			return
		}
	}
}

// Accept returns the next connection that the fast path hands to net/http.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case err := <-l.failed:
		return nil, err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// closeGrace is how long a client has to read a response after Close.
const closeGrace = time.Second

// Close stops accepting connections, and waits until all connections on the fast path have ended.
func (l *Listener) Close() error {
	err := l.Listener.Close()
	l.close.Do(func() {
		l.endedAt = time.Now()
		close(l.closed)
		l.mu.Lock()
		l.ending = true
		for c := range l.open {
			_ = c.SetReadDeadline(time.Now())                  // ends a connection that is waiting for a request
			_ = c.SetWriteDeadline(time.Now().Add(closeGrace)) // enough to write a short response
		}
		l.mu.Unlock()
	})
	l.running.Wait()
	return err
}

func (l *Listener) serve(c net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ending {
		c.Close()
		return
	}
	l.open[c] = struct{}{}
	l.running.Go(func() {
		s := newSession(l, c)
		next := s.serve()
		if next == nil {
			s.close()
		}
		l.mu.Lock()
		delete(l.open, c)
		l.mu.Unlock()
		if next == nil {
			return
		}
		if l.isEnding() {
			c.Close()
			return
		}
		_ = c.SetDeadline(time.Time{})
		go func() { // Close does not wait for this goroutine
			select {
			case l.accepted <- next:
			case <-l.closed:
				c.Close()
			}
		}()
	})
}

func (l *Listener) isEnding() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}
