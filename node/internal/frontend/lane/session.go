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

	"github.com/openclaw/edge/node/internal/frontend/connmem"
)

// session is a connection on the fast path. Its run method reads from the connection, and calls the
// take method after each read.
type session struct {
	*Listener
	conn     net.Conn // the accepted connection
	socket   *socket  // wraps conn
	stream   net.Conn // carries the plaintext: socket, or a TLS connection on top of it
	usage    *connmem.Usage
	in       *request
	out      *answer
	deadline deadline
	rest     []byte    // received bytes to hand to net/http with the connection; nil if there is no handover
	clock    time.Time // the last reading of the wall clock; see session.now
}

func newSession(l *Listener, c net.Conn) *session {
	s := &session{Listener: l, conn: c, socket: &socket{Conn: c}, in: newRequest(c.RemoteAddr().String()), out: &answer{header: http.Header{}},
		usage: connmem.Of(c), deadline: deadline{c: c, Config: &l.Config}}
	s.stream, s.out.socket = s.socket, s.socket
	if l.TLS != nil {
		s.stream = tls.Server(s.socket, l.TLS)
	}
	return s
}

// serve serves requests until it meets one that the fast path does not support. It returns the
// connection to hand to net/http, or nil if the connection has ended.
func (s *session) serve() (next net.Conn) {
	defer func() {
		if fault := recover(); fault != nil && fault != http.ErrAbortHandler { //nolint:errorlint // as in net/http
			s.Log.Error("http: panic in handler", "fault", fault, "stack", string(debug.Stack()))
			next = nil
		}
	}()
	if c, ok := s.stream.(*tls.Conn); ok {
		if !s.awaits(time.Now()) {
			return nil
		}
		// A connection whose handshake failed also goes to net/http, which gets the same error,
		// logs it, and responds to a client that sent plain HTTP.
		if c.HandshakeContext(context.Background()) != nil || c.ConnectionState().NegotiatedProtocol == "h2" {
			return c
		}
		s.deadline.restart()
	}
	if s.awaits(time.Now()) {
		s.run()
	}
	if s.deadline.forBody {
		s.rest = s.in.buf // the body is late, or will not come
	}
	if s.rest == nil {
		return nil
	}
	return &begun{s.stream, io.MultiReader(bytes.NewReader(s.rest), s.stream)}
}

// close closes the connection, and forces that after one second. TLS would otherwise wait 5 s to
// send its closing alert to a client that does not read, and delay a shutdown.
func (s *session) close() {
	late := time.AfterFunc(time.Second, func() { s.conn.Close() })
	defer late.Stop()
	s.stream.Close()
}

// runPlain is the portable read loop, which uses net.Conn.Read. socket_linux.go has a cheaper one.
func (s *session) runPlain() {
	for s.take(s.stream.Read(s.in.room())) {
	}
}

// take handles the result of a read. It serves all complete requests in the buffer, and reports
// whether the caller should read again.
func (s *session) take(n int, err error) bool {
	if n <= 0 {
		if errors.Is(err, io.EOF) && s.in.hasBegun() {
			s.rest = s.in.buf // let net/http respond to the truncated request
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
		case headOnly:
			return s.deadline.awaitBody(now) && s.awaits(now)
		case whole:
			s.deadline.endRequest()
			s.Handler.ServeHTTP(s.out, &s.in.Request)
			isLast := (s.out.asksToClose() || s.isEnding()) && s.prepareToClose()
			if s.respond(now) != nil || isLast {
				return false
			}
			s.in.next()
			if len(s.in.buf) > 0 {
				now = s.now() // the write may have waited for the client
			}
		}
	}
}

// maxKept is the size in bytes up to which a connection keeps the buffers of a response.
const maxKept = 32 << 10

// respond sends the response. A client must read a large one within Config.Timeout, and not within
// Config.Idle, because it holds memory that is not counted for the connection.
func (s *session) respond(now time.Time) error {
	response := s.out.finish(now)
	if len(response) > maxKept {
		s.out.out, s.out.body = nil, nil
		late := time.AfterFunc(s.Timeout, func() { s.conn.Close() })
		defer late.Stop()
	}
	_, err := s.stream.Write(response)
	return err
}

// prepareToClose reports whether the current response is the last, and sets Connection: close only
// if so. Unlike net/http, the fast path first answers the rest of a pipeline, unless a handler has
// waited beyond the time that Close allows for writing.
func (s *session) prepareToClose() (isLast bool) {
	isLate := s.isEnding() && time.Since(s.endedAt) > closeGrace/2
	if isLate {
		_ = s.conn.SetWriteDeadline(time.Now().Add(closeGrace))
	} else if len(s.in.buf) > s.in.size {
		s.out.header.Del("Connection")
		return false
	}
	s.out.header.Set("Connection", "close")
	return true
}

// now returns the current time at half the cost of time.Now. It reads the wall clock once a second,
// and otherwise only the monotonic clock.
func (s *session) now() time.Time {
	if passed := time.Since(s.clock); passed < time.Second {
		return s.clock.Add(passed)
	}
	s.clock = time.Now()
	return s.clock
}

// awaits prepares for the next read: it sets the deadline, and marks the connection as idle unless
// a request has begun. It returns false if the connection must end instead.
func (s *session) awaits(now time.Time) bool {
	hasBegun := s.in.hasBegun()
	if !s.deadline.set(now, hasBegun) || s.isEnding() {
		return false
	}
	s.usage.NoteBuffers(cap(s.in.buf) - usualRequest + cap(s.out.out))
	if !hasBegun {
		s.State(s.conn, http.StateIdle)
	}
	return true
}

// deadline manages a connection's deadline. Setting a deadline costs as much as parsing a request,
// so the idle deadline is extended at most once a second.
type deadline struct {
	*Config
	c     net.Conn
	until time.Time
	begun bool // a request has begun, and must be complete by until
	early bool // the read deadline is temporarily earlier than until; see socket_linux.go

	forBody bool // until is the end of the wait for a body
}

// bodyPatience is how long a body may take after its header, before net/http takes over the wait.
const bodyPatience = 100 * time.Millisecond

// awaitBody starts the wait for a body unless it has begun, and reports whether that succeeded.
func (d *deadline) awaitBody(now time.Time) bool {
	if d.forBody {
		return true
	}
	d.forBody, d.begun = true, true
	d.until, d.early = now.Add(bodyPatience), false
	return d.c.SetReadDeadline(d.until) == nil
}

// endRequest notes that a request is complete.
func (d *deadline) endRequest() { d.begun, d.forBody = false, false }

// restart clears the deadline after a TLS handshake, so that the first request gets the full timeout.
func (d *deadline) restart() { d.until, d.begun = time.Time{}, false }

// set updates the deadline before a read, and reports whether that succeeded. halfway means that
// part of a request has been received. Such a request, and the first one on a connection, gets
// Config.Timeout. Otherwise Config.Idle applies, as it does to writes.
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
	return d.c.SetReadDeadline(d.until) == nil && d.c.SetWriteDeadline(now.Add(d.Idle)) == nil
}

// begun is a connection that is handed to net/http. Its Read first returns the bytes that the fast
// path has already received.
type begun struct {
	net.Conn
	all io.Reader
}

func (b *begun) Read(p []byte) (int, error) { return b.all.Read(p) }

// CloseWrite lets net/http end TLS cleanly after it has rejected a request that it has not read to
// the end.
func (b *begun) CloseWrite() error {
	if c, ok := b.Conn.(*tls.Conn); ok {
		return c.CloseWrite()
	}
	return nil
}

// NetConn returns the wrapped connection, so that a ConnState or ConnContext callback can find the
// accepted one.
func (b *begun) NetConn() net.Conn { return b.Conn }

// NetConn returns the wrapped connection, so that a ConnState or ConnContext callback can find the
// accepted one.
func (s *socket) NetConn() net.Conn { return s.Conn }
