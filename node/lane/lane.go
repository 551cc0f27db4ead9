// Package lane answers short HTTP requests on their connection, at two thirds of the cost of net/http.
//
// The same handler answers, whichever way a request comes. A connection begins in the lane. The first request that is not of the plainest form
// (request.go) goes to net/http with its connection, and all that follow go with it.
//
//	lane.go     connections
//	request.go  which requests stay, and how they are read
//	answer.go   what the handler writes
//	run_*.go    how both get to the network
package lane

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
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
		rest := l.answer(c)
		l.mu.Lock()
		delete(l.open, c)
		ending := l.ending
		l.mu.Unlock()
		if rest == nil || ending {
			c.Close()
			return
		}
		_ = c.SetDeadline(time.Time{})
		go func() { // Close does not wait for it
			select {
			case l.accepted <- &begun{c, io.MultiReader(bytes.NewReader(rest), c)}:
			case <-l.closed:
				c.Close()
			}
		}()
	})
}

// answer answers requests until one is not for the lane. It returns what has come of that; nil: the connection has ended.
func (l *Listener) answer(c net.Conn) (rest []byte) {
	defer func() {
		if fault := recover(); fault != nil {
			l.Log.Error("http: panic in handler", "fault", fault, "stack", string(debug.Stack()))
			rest = nil
		}
	}()
	s := &session{Listener: l, conn: c, in: newRequest(c.RemoteAddr().String()), out: &answer{header: http.Header{}}, deadline: deadline{c: c, Config: &l.Config}}
	if s.awaits(time.Now()) {
		s.run()
	}
	return s.rest
}

// session is a connection in the lane. Its run reads, and calls take after each read.
type session struct {
	*Listener
	conn     net.Conn
	in       *request
	out      *answer
	deadline deadline
	rest     []byte // is for net/http
}

// runPlain reads as any program does; run_linux.go has a cheaper way.
func (s *session) runPlain() {
	for {
		n, err := s.conn.Read(s.in.room())
		if !s.take(n, err, s.conn) {
			return
		}
	}
}

// take answers the requests that are whole after a read, and tells whether another read is to follow.
func (s *session) take(n int, err error, to io.Writer) bool {
	if n <= 0 {
		if errors.Is(err, io.EOF) && s.in.hasBegun() {
			s.rest = s.in.buf // net/http has words for half a request
		}
		return false
	}
	now := time.Now()
	s.State(s.conn, http.StateActive)
	s.in.buf = s.in.buf[:len(s.in.buf)+n]
	for {
		switch s.in.read(s.Paths) {
		case other:
			s.rest = s.in.buf
			return false
		case part:
			return s.awaits(now)
		case whole:
			s.deadline.begun = false
			s.Handler.ServeHTTP(s.out, &s.in.Request)
			if _, err := to.Write(s.out.finish(now)); err != nil {
				return false
			}
			s.in.next()
		}
	}
}

// awaits tells whether the connection may wait for more, and until when.
func (s *session) awaits(now time.Time) bool {
	if !s.deadline.set(now, s.in.hasBegun()) || s.isEnding() {
		return false
	}
	s.State(s.conn, http.StateIdle)
	return true
}

// deadline is that of a connection. To set one costs as much as to read a request, so it is only as exact as it has to be.
type deadline struct {
	*Config
	c     net.Conn
	until time.Time
	begun bool // a request has, and has to come whole by then
}

// set moves it on before a read. Part of a request may have come. The first request has to come soon, too.
func (d *deadline) set(now time.Time, halfway bool) bool {
	switch first := d.until.IsZero(); {
	case d.begun:
		return true
	case halfway || first:
		d.begun, d.until = true, now.Add(d.Timeout)
	case d.until.Sub(now) > d.Idle-time.Second:
		return true
	default:
		d.until = now.Add(d.Idle)
	}
	return d.c.SetDeadline(d.until) == nil
}

func (l *Listener) isEnding() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

// begun is a connection of which something was read already.
type begun struct {
	net.Conn
	all io.Reader
}

func (b *begun) Read(p []byte) (int, error) { return b.all.Read(p) }

// NetConn is what a connection state is about.
func (b *begun) NetConn() net.Conn { return b.Conn }
