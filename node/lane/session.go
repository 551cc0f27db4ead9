package lane

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"runtime/debug"
	"time"
)

// session is a connection in the lane. Its run reads, and calls take after each read.
type session struct {
	*Listener
	conn     net.Conn // as it was accepted
	socket   *socket  // on top of conn
	stream   net.Conn // that has the plain text: the socket, or TLS on top of it
	in       *request
	out      *answer
	deadline deadline
	rest     []byte    // is for net/http
	clock    time.Time // see now
}

func newSession(l *Listener, c net.Conn) *session {
	s := &session{Listener: l, conn: c, socket: &socket{Conn: c}, in: newRequest(c.RemoteAddr().String()), out: &answer{header: http.Header{}},
		deadline: deadline{c: c, Config: &l.Config}}
	s.stream = s.socket
	if l.TLS != nil {
		s.stream = tls.Server(s.socket, l.TLS)
	}
	return s
}

// serve answers requests until one is not for the lane. It returns the connection for net/http, or nil if it has ended.
func (s *session) serve() (next net.Conn) {
	defer func() {
		if fault := recover(); fault != nil {
			s.Log.Error("http: panic in handler", "fault", fault, "stack", string(debug.Stack()))
			next = nil
		}
	}()
	if c, ok := s.stream.(*tls.Conn); ok {
		if !s.awaits(time.Now()) {
			return nil
		}
		// net/http gets a failed handshake's error again. It logs that, and tells a client that sent plain HTTP.
		if c.HandshakeContext(context.Background()) != nil || c.ConnectionState().NegotiatedProtocol == "h2" {
			return c
		}
		s.deadline.restart()
	}
	if s.awaits(time.Now()) {
		s.run()
	}
	if s.rest == nil {
		return nil
	}
	return &begun{s.stream, io.MultiReader(bytes.NewReader(s.rest), s.stream)}
}

// close ends the connection. TLS would wait 5 s to send its closing alert to a client that does not read, and hold up a shutdown.
func (s *session) close() {
	late := time.AfterFunc(time.Second, func() { s.conn.Close() })
	defer late.Stop()
	s.stream.Close()
}

// runPlain reads as any program does; socket_linux.go has a cheaper way.
func (s *session) runPlain() {
	for s.take(s.stream.Read(s.in.room())) {
	}
}

// take answers the requests that are whole after a read, and tells whether another read is to follow.
func (s *session) take(n int, err error) bool {
	if n <= 0 {
		if errors.Is(err, io.EOF) && s.in.hasBegun() {
			s.rest = s.in.buf // net/http has words for half a request
		}
		return false
	}
	now := s.now()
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
			// A handler may have waited beyond the time that Close allows for writing. Then the rest of a pipeline is dropped, as in net/http.
			late := s.isEnding() && time.Since(s.endedAt) > closeGrace/2
			if late {
				_ = s.conn.SetWriteDeadline(time.Now().Add(closeGrace))
			}
			if _, err := s.stream.Write(s.out.finish(now)); err != nil || late {
				return false
			}
			s.in.next()
		}
	}
}

// now is time.Now at half the cost: it reads the wall clock once a second, and otherwise only the monotonic one.
func (s *session) now() time.Time {
	if passed := time.Since(s.clock); passed < time.Second {
		return s.clock.Add(passed)
	}
	s.clock = time.Now()
	return s.clock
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
	early bool // the read deadline is before until; see socket_linux.go
}

// restart gives the first request its own time after a TLS handshake.
func (d *deadline) restart() { d.until, d.begun = time.Time{}, false }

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
	d.early = false
	return d.c.SetDeadline(d.until) == nil
}

// begun is a connection of which something was read already.
type begun struct {
	net.Conn
	all io.Reader
}

func (b *begun) Read(p []byte) (int, error) { return b.all.Read(p) }

// CloseWrite lets net/http end TLS cleanly after it has rejected a request that it has not read to the end.
func (b *begun) CloseWrite() error {
	if c, ok := b.Conn.(*tls.Conn); ok {
		return c.CloseWrite()
	}
	return nil
}

// NetConn is what a connection state is about.
func (b *begun) NetConn() net.Conn { return b.Conn }

// NetConn is what a connection state is about.
func (s *socket) NetConn() net.Conn { return s.Conn }
