package listen

import (
	"net"

	"github.com/openclaw/edge/node/internal/frontend/connmem"
)

// This file implements connmem.Port and connmem.Conn.

// The heap and stacks of an idle connection, in bytes, before its buffers grow.
const (
	httpBytes  = 14 << 10
	redisBytes = 16 << 10
	grpcBytes  = 52 << 10
	tlsBytes   = 6 << 10 // in addition

	netHTTPBuffers = 4 << 10 // what net/http needs beyond the fast path, for Usage.NoteBuffers
)

func (l *listener) CountIn(p *connmem.Pool, hasTLS bool) {
	l.pool = p
	switch l.name {
	case GRPC.listener:
		l.connBytes = grpcBytes
	case Redis.listener:
		l.connBytes = redisBytes
	default:
		l.connBytes = httpBytes
	}
	if hasTLS {
		l.connBytes += tlsBytes
	}
}

// fitsInMemory adds an admitted connection to the pool. An address gets a few connections even if
// all others are busy, so that probes and scrapes work.
func (l *listener) fitsInMemory(c *conn) bool {
	if l.pool.Add(c, l.connBytes) {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.from[c.address] <= leastShare
}

func (c *conn) Usage() *connmem.Usage { return &c.usage }

func (c *conn) LastUsed() int64 { return max(c.opened, c.idle.Load()) }

// LocalAddr leads a gRPC call to its connection's Usage, because gRPC shows a handler only the
// addresses.
func (c *conn) LocalAddr() net.Addr {
	if c.of.name == GRPC.listener {
		return localAddr{c.stream.LocalAddr(), c}
	}
	return c.stream.LocalAddr()
}

type localAddr struct {
	net.Addr
	connmem.Conn
}
