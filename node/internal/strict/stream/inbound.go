package stream

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"net"
)

var errReplaced = errors.New("the peer has opened a newer connection")

// inbound is a connection that a peer has opened to send messages to this node.
type inbound struct {
	hello
	conn *conn
	done chan struct{} // closed after the connection's last call of Config.Receive
}

// accept authenticates a connection, and serves it in the background.
func (t *Transport) accept(raw net.Conn) bool {
	if !t.enter() {
		return false
	}
	defer t.wg.Done()
	c := t.watch(t.ctx, raw)
	h, err := t.authenticate(c)
	if err == nil {
		err = t.serve(&inbound{hello: h, conn: c, done: make(chan struct{})})
	}
	if err != nil {
		c.abort(err)
		t.cfg.Log.Debug("stream refused", "from", raw.RemoteAddr(), "err", err)
	}
	return err == nil
}

// enter adds the caller to the WaitGroup that Run waits for. It returns false if the Transport is
// already stopping.
func (t *Transport) enter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.stopping {
		t.wg.Add(1)
	}
	return !t.stopping
}

func (t *Transport) authenticate(c *conn) (hello, error) {
	cfg := t.cfg.Gossip.Config()
	if err := c.secureServer(cfg); err != nil {
		return hello{}, err
	}
	h, err := readHello(c.rw)
	switch {
	case err != nil:
		return h, err
	case h.cluster != cfg.Cluster:
		return h, fmt.Errorf("the peer belongs to cluster %q", h.cluster)
	case h.to != cfg.Writer:
		return h, errors.New("the connection is meant for another node, or an earlier run of this one")
	case !t.isMember(h.from):
		return h, errNotMember
	}
	return h, nil
}

// serve starts the goroutines for an authenticated connection, which replaces the peer's previous
// one. Reading starts only after the previous connection has ended, so messages stay in order.
func (t *Transport) serve(in *inbound) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	previous := t.in[in.from]
	if previous != nil && previous.number >= in.number {
		return errReplaced
	}
	maps.DeleteFunc(t.in, func(writer uint64, old *inbound) bool { return old.conn.ctx.Err() != nil && !t.isMember(writer) })
	t.in[in.from] = in
	t.wg.Go(func() { in.conn.abort(t.writeKeepalives(in)) })
	t.wg.Go(func() {
		defer close(in.done)
		if previous != nil {
			previous.conn.abort(errReplaced)
			<-previous.done
		}
		in.conn.abort(t.receive(in))
	})
	return nil
}

func (t *Transport) receive(in *inbound) error {
	r := bufio.NewReaderSize(in.conn.rw, bufferSize)
	for {
		msg, err := readFrame(r)
		if err != nil {
			return err
		}
		if len(msg) > 0 {
			t.cfg.Receive(in.from, msg)
		}
	}
}

// writeKeepalives sends a keepalive at every tick. It returns when the connection ends, the peer is
// no longer a member, or its key is no longer accepted.
func (t *Transport) writeKeepalives(in *inbound) error {
	c, keepalive := in.conn, []byte{0}
	for {
		if _, err := c.rw.Write(keepalive); err != nil {
			return err
		}
		select {
		case <-c.ctx.Done():
			return nil
		case <-c.tick:
		}
		if !t.isMember(in.from) {
			return errNotMember
		}
		if !acceptsKey(t.cfg.Gossip.Config(), c.key) {
			return errUnknownKey
		}
	}
}
