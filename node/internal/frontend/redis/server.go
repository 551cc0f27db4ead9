// Package redis serves rate limit decisions over the Redis protocol (RESP2 and RESP3), so that any
// Redis client can ask for them.
//
//	server.go       accepts connections
//	session.go      reads and writes one connection
//	commands.go     finds, authorizes and runs a command
//	decide.go       TAKE and the other decision commands
//	connection.go   HELLO, AUTH and the rest of a client's handshake
//	transaction.go  MULTI, EXEC and DISCARD
//	loading.go      holds and declines commands while the node is loading
//	metrics.go      request metrics
//	reader.go       decodes commands
//	writer.go       encodes replies
package redis

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// Server serves the Redis protocol on one port.
type Server struct {
	Limiter      *limiter.Limiter
	Reservations *reserve.Reservations

	Gate    *access.Gate
	Address string        // the address that the server listens on
	Timeout time.Duration // bounds the wait for the rest of a partial command, and for the client to read a reply
	Log     *slog.Logger
	Audit   *audit.Log // nil: there is no audit log

	Metrics prometheus.Registerer // where Serve registers the request metrics; nil: they are not exported
	Panics  prometheus.Counter    // counts panics in handlers; nil: not counted
}

// Serve accepts connections until ctx ends. Then it answers the commands that it has read, and
// returns when all connections have ended.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	m, err := newMetrics(s.Metrics)
	if err != nil {
		l.Close()
		return fmt.Errorf("registering metrics: %w", err)
	}
	defer context.AfterFunc(ctx, func() { l.Close() })()
	var running sync.WaitGroup
	defer running.Wait()
	for id := int64(1); ; id++ {
		c, err := l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		t := &session{Server: s, conn: c, peer: c.RemoteAddr().String(), clientID: id, level: s.Gate.Free, metrics: m}
		running.Go(func() { s.handle(ctx, t) })
	}
}

// handle serves one connection and closes it.
func (s *Server) handle(ctx context.Context, t *session) {
	c := t.conn
	defer c.Close()
	defer func() {
		if fault := recover(); fault != nil { // outside of a command, so the position in the stream is unknown
			s.reportPanic(fault, "", t.peer)
		}
	}()
	// On shutdown, interrupt the read; the session answers what it has received, and ends.
	defer context.AfterFunc(ctx, func() { _ = c.SetReadDeadline(time.Now()) })()
	if secure, ok := c.(*tls.Conn); ok {
		if c.SetDeadline(time.Now().Add(s.Timeout)) != nil || secure.HandshakeContext(ctx) != nil {
			return
		}
	}
	t.serve(ctx)
}
