package listen

import (
	"context"
	"net"
)

type connKey struct{}

// ConnContext is for use as http.Server.ConnContext. It stores the connection in the context, where
// Hold finds it.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	if outer, wraps := c.(interface{ NetConn() net.Conn }); wraps {
		return ConnContext(ctx, outer.NetConn())
	}
	return context.WithValue(ctx, connKey{}, c)
}

// Hold marks a request's connection as waiting for tokens until release is called. It returns false
// if waiting connections already use half of the connection limit for the client's address or for
// the listener, or most of the memory for connections. The rest stays free for settlements, which
// return the tokens that the waiting requests need.
func Hold(ctx context.Context) (release func(), ok bool) {
	c, isOurs := ctx.Value(connKey{}).(*conn)
	if !isOurs {
		return func() {}, true
	}
	l := c.of
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.holds == 0 { // HTTP/2 has several requests on a connection
		if l.heldFrom[c.address] >= l.shareOf(c.address)/2 || l.held >= l.most/2 || !l.pool.MayWait(l.held) {
			return func() {}, false
		}
		l.held++
		l.heldFrom[c.address]++
	}
	c.holds++
	return c.release, true
}

func (c *conn) release() {
	l := c.of
	l.mu.Lock()
	defer l.mu.Unlock()
	c.holds--
	if c.holds > 0 {
		return
	}
	l.held--
	l.heldFrom[c.address]--
	if l.heldFrom[c.address] == 0 {
		delete(l.heldFrom, c.address)
	}
}
