// Package lane answers short HTTP requests on their connection, at two thirds of the cost of net/http.
//
// The same handler answers, whichever way a request comes. A connection begins in the lane. The first request that is not of the plainest form
// (request.go) goes to net/http with its connection, and all that follow go with it.
//
//	lane.go     the listener
//	session.go  one connection, with or without TLS
//	request.go  which requests stay, and how they are read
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

// Close returns when no connection is in the lane any more.
func (l *Listener) Close() error {
	err := l.Listener.Close()
	l.close.Do(func() {
		close(l.closed)
		l.mu.Lock()
		l.ending = true
		for c := range l.open {
			_ = c.SetReadDeadline(time.Now())                   // a connection that waits for a request ends
			_ = c.SetWriteDeadline(time.Now().Add(time.Second)) // an answer is short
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
