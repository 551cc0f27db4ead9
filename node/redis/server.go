// Package redis answers clients of Redis, in the protocol that every language has a fast client for. The words are those of HTTP.
//
//	server.go    connections
//	commands.go  what a client may say
//	reader.go    how it says it
package redis

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/openclaw/edge/node/access"
	"github.com/openclaw/edge/node/httpapi"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

// Server answers one port.
type Server struct {
	Limiter      *limiter.Limiter
	Reservations *reserve.Reservations

	// Deprecated: set Reservations. It is all that is read from the API.
	API *httpapi.API

	Gate    *access.Gate
	Address string        // that it listens on
	Timeout time.Duration // for a command that has begun, and for an answer that is not read
	Log     *slog.Logger
}

// Serve answers until ctx ends. Then it answers what has come, and returns when all connections have ended.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	defer context.AfterFunc(ctx, func() { l.Close() })()
	var running sync.WaitGroup
	defer running.Wait()
	for {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		running.Go(func() {
			defer s.end(c)
			defer context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Now()) })() // it answers what it has read, and ends
			s.answer(ctx, c)
		})
	}
}

func (s *Server) end(c net.Conn) {
	if fault := recover(); fault != nil {
		s.Log.Error("redis: a command failed", "fault", fault, "peer", c.RemoteAddr())
	}
	c.Close()
}

// mostAnswers is how many bytes of answers are collected before they are sent.
const mostAnswers = 32 << 10

// answer answers one client. All commands that have come are answered with one write.
func (s *Server) answer(ctx context.Context, c net.Conn) {
	if shakes, ok := c.(*tls.Conn); ok {
		if c.SetDeadline(time.Now().Add(s.Timeout)) != nil || shakes.HandshakeContext(ctx) != nil {
			return
		}
	}
	r, t := &reader{src: c}, &session{Server: s, peer: c.RemoteAddr().String(), level: s.Gate.Free}
	for {
		words, err := r.next()
		switch {
		case err != nil:
			t.fail(err.Error())
			t.quit = true
		case words != nil:
			if t.answer(words); !t.quit && len(t.out) < mostAnswers {
				continue
			}
		}
		if len(t.out) > 0 {
			_ = c.SetWriteDeadline(time.Now().Add(s.Timeout)) // on a closed connection the write fails
			if _, err := c.Write(t.out); err != nil {
				return
			}
			t.out = t.out[:0]
		}
		if t.quit || words == nil && !s.wait(ctx, c, r) {
			return
		}
	}
}

// wait waits for more. A client may be silent for as long as it likes, but not in the middle of a command.
func (s *Server) wait(ctx context.Context, c net.Conn, r *reader) bool {
	until := time.Time{}
	if r.waiting() {
		until = time.Now().Add(s.Timeout)
	}
	if c.SetReadDeadline(until) != nil || ctx.Err() != nil {
		return false
	}
	err := r.fill()
	if errors.Is(err, errCommand) {
		_, _ = c.Write(failure(nil, err.Error())) // it is closed now
	}
	return err == nil
}
