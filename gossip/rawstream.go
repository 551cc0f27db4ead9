package gossip

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"
)

// streamRaw is the first byte of a connection from DialStream. No stream of memberlist begins with it.
const streamRaw = 245

// Config returns the node's configuration, with defaults filled in and with the current keys.
func (g *Gossip) Config() Config {
	g.keysMu.Lock()
	defer g.keysMu.Unlock()
	cfg := g.cfg
	if g.keyring != nil {
		cfg.Keys = slices.Clone(g.keyring.GetKeys())
	}
	return cfg
}

// AcceptStreams sets the function that receives connections from DialStream. Anybody can open one,
// so accept must authenticate it. Until accept returns, the connection has a deadline and counts
// against the limits for unauthenticated streams. It is closed if accept returns false.
func (g *Gossip) AcceptStreams(accept func(net.Conn) bool) { g.accept.Store(&accept) }

// DialStream opens a connection to a member's gossip port for another protocol. It is neither
// encrypted nor authenticated. The end of Run closes it.
func (g *Gossip) DialStream(ctx context.Context, to Member, timeout time.Duration) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	done := make(chan result)
	r := g.runner.Load()
	dial := func() { // runs on its own goroutine, because transports cannot cancel a dial
		c, err := r.transport.dialRaw(memberlist.Address{Addr: to.Addr, Name: memberName(to.Node, to.Writer)}, timeout)
		select {
		case done <- result{c, err}:
		case <-ctx.Done():
			if err == nil {
				_ = c.Close()
			}
		}
	}
	if r == nil || !r.spawn(dial) {
		return nil, errNotRunning
	}
	select {
	case d := <-done:
		return d.conn, d.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (g *Gossip) acceptRaw(c net.Conn) bool {
	accept := g.accept.Load()
	return accept != nil && (*accept)(c)
}

func (t *transport) dialRaw(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := t.DialAddressTimeout(a, timeout)
	if err != nil {
		return nil, err
	}
	if _, err := c.Write([]byte{streamRaw}); err != nil {
		_ = c.Close()
		return nil, err
	}
	_ = c.SetDeadline(time.Time{})
	return rawStream{c.(*stream)}, nil
}

// rawStream is a stream that memberlist does not read, and whose bytes are not limited.
type rawStream struct{ *stream }

func (s rawStream) Read(b []byte) (int, error) { return s.r.Read(b) }

func (s rawStream) Close() error { return s.release() }

// handOver takes a stream that begins with streamRaw away from memberlist.
func (s *stream) handOver() {
	_, _ = s.r.Discard(1)
	if !s.streams.acceptRaw(rawStream{s}) {
		return
	}
	s.handedOver = true
	_ = s.SetDeadline(time.Time{})
	s.streams.mu.Lock()
	defer s.streams.mu.Unlock()
	s.usage = usage{}
}
