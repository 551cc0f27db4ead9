package stream

import (
	"context"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"time"
)

const (
	keepaliveInterval = 500 * time.Millisecond
	silenceTimeout    = 2 * time.Second
	bufferSize        = 32 << 10
)

var (
	errSilent    = errors.New("the peer was silent for two seconds")
	errNotMember = errors.New("the peer is not a member")
)

// conn is a connection that is closed when its context ends, or when the peer is silent.
type conn struct {
	net.Conn
	t     *Transport
	ctx   context.Context
	abort context.CancelCauseFunc
	heard atomic.Bool   // data has arrived since the last tick
	tick  chan struct{} // signaled every keepaliveInterval

	// The handshake sets these.
	rw  io.ReadWriter // the conn itself, or TLS on top of it
	key []byte        // nil for plaintext
}

// watch wraps a connection and starts its watchdog. The caller must call abort.
func (t *Transport) watch(ctx context.Context, raw net.Conn) *conn {
	c := &conn{Conn: raw, t: t, tick: make(chan struct{}, 1)}
	c.rw = c
	c.ctx, c.abort = context.WithCancelCause(ctx)
	t.wg.Go(c.watchdog)
	return c
}

func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.heard.Store(true)
		c.t.received.Add(uint64(n))
	}
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	c.t.sent.Add(uint64(n))
	return n, err
}

// watchdog closes the connection when its context ends, or after silenceTimeout without data. It
// counts ticks instead of setting deadlines, which costs nothing per message, and keeps a pause of
// this process from counting as silence.
func (c *conn) watchdog() {
	defer c.Close()
	ticker := time.NewTicker(keepaliveInterval)
	defer ticker.Stop()
	for silence := time.Duration(0); silence < silenceTimeout; {
		select {
		case <-c.ctx.Done():
			return
		case <-ticker.C:
		}
		silence += keepaliveInterval
		if c.heard.Swap(false) {
			silence = 0
		}
		signal(c.tick)
	}
	c.abort(errSilent)
}
