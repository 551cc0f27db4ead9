package startup

import (
	"context"
	"net"
	"syscall"
)

type connKey struct{}

// WithConn returns a context that carries the connection of an HTTP request.
func WithConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// ConnOf returns the argument of WithConn, or nil.
func ConnOf(ctx context.Context) net.Conn {
	c, _ := ctx.Value(connKey{}).(net.Conn)
	return c
}

// HasClosed reports whether the peer has closed a connection, without reading from it. A context
// cannot tell: the fast path and the Redis protocol have none, and net/http watches a connection
// only after the request's body has been read.
func HasClosed(c net.Conn) (closed bool) {
	switch c := c.(type) {
	case interface{ NetConn() net.Conn }:
		return HasClosed(c.NetConn())
	case syscall.Conn:
		raw, err := c.SyscallConn()
		if err == nil {
			err = raw.Control(func(fd uintptr) { closed = hasHungUp(fd) })
		}
		return closed || err != nil
	}
	return false
}
