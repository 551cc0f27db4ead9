// Package lane is the HTTP fast path. It serves short HTTP/1.1 requests on their connection, at about half the CPU cost of net/http, and
// calls the same handler.
//
// It serves a GET or POST for one of Config.Paths, with any percent-encoding, a header of up to 32 KiB and 100 lines, and a body only if
// that has arrived with the header. A connection begins in the lane. It moves to net/http for good at the first other request, such as one
// that is malformed, or has Connection: close, Transfer-Encoding or Expect.
//
// A handler must not change the request, and may keep only its strings. The request's context is never canceled. The response is sent
// when the handler returns.
//
//	lane.go     the listener
//	session.go  one connection, with or without TLS
//	request.go  which requests stay, and how they are read
//	target.go   the request line
//	answer.go   what the handler writes
//	socket_*.go how both get to the network
package lane

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

// Listener hands on the connections that are not for the lane. Closing it ends the others: what has begun is answered.
type Listener struct {
	Config
	accepted chan net.Conn
	failed   chan error
	closed   chan struct{}
	close    sync.Once
	endedAt  time.Time // is set before closed is closed

	mu      sync.Mutex // guards what follows
	open    map[net.Conn]struct{}
	ending  bool
	running sync.WaitGroup
}

// Config says what a lane answers.
type Config struct {
	net.Listener
	Handler http.Handler
	Paths   []string                       // that requests for the lane begin with
	State   func(net.Conn, http.ConnState) // as that of an http.Server
	Timeout time.Duration                  // for a request that has begun
	Idle    time.Duration                  // between two of them
	Log     *slog.Logger

	// TLS, if set, makes the listener terminate TLS. A connection that negotiates HTTP/2 goes to net/http at once, so the server's
	// TLSConfig must list h2.
	TLS *tls.Config
}

// Listen begins to accept connections.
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

// Accept is the next connection for net/http.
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

// Close returns when no connection is in the lane any more.
func (l *Listener) Close() error {
	err := l.Listener.Close()
	l.close.Do(func() {
		l.endedAt = time.Now()
		close(l.closed)
		l.mu.Lock()
		l.ending = true
		for c := range l.open {
			_ = c.SetReadDeadline(time.Now())                  // a connection that waits for a request ends
			_ = c.SetWriteDeadline(time.Now().Add(closeGrace)) // an answer is short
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
		go func() { // Close does not wait for it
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
