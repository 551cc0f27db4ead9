package stream

import (
	"bufio"
	"bytes"
	"context"
	"sync/atomic"
	"time"
)

const (
	maxQueued      = 16384 // messages for one peer
	maxQueuedBytes = 4 * MaxMessage
	redialDelay    = 100 * time.Millisecond
	maxRedialDelay = 2 * time.Second
	idleTimeout    = time.Minute
)

// outbound is the queue for one peer. It exists while it has a connection or something to send.
type outbound struct {
	t         *Transport
	to        uint64
	wake      chan struct{}
	connected atomic.Bool
	minDelay  time.Duration // minimum duration of the next backOff

	// Transport.mu guards these.
	queue [][]byte
	bytes int
}

// push queues a message, or drops it if it is too large or the queue is full. The caller must hold
// Transport.mu.
func (o *outbound) push(msg []byte) {
	full := len(o.queue) >= maxQueued || o.bytes+len(msg) > maxQueuedBytes
	if full || len(msg) > MaxMessage {
		o.t.dropped.Add(1)
		return
	}
	o.queue = append(o.queue, msg)
	o.bytes += len(msg)
	signal(o.wake)
}

// take removes and returns all queued messages. spare becomes the backing array of the new, empty
// queue.
func (o *outbound) take(spare [][]byte) [][]byte {
	o.t.mu.Lock()
	defer o.t.mu.Unlock()
	taken := o.queue
	o.queue, o.bytes = spare[:0], 0
	return taken
}

func (o *outbound) removeIfEmpty() bool {
	o.t.mu.Lock()
	defer o.t.mu.Unlock()
	if len(o.queue) > 0 {
		return false
	}
	delete(o.t.out, o.to)
	return true
}

func (o *outbound) run(ctx context.Context) {
	for !o.removeIfEmpty() {
		err := o.connect(ctx)
		if err == nil {
			continue
		}
		if o.connected.Swap(false) {
			o.minDelay = 0
		}
		o.t.dropped.Add(uint64(len(o.take(nil))))
		o.t.cfg.Log.Debug("stream to a peer failed", "writer", o.to, "err", err)
		if !o.backOff(ctx) {
			return
		}
	}
}

// backOff waits before the next dial: until gossip has confirmed the link since the failure, or for
// at most maxRedialDelay. The minimum wait grows while gossip works but connections keep failing.
// It returns false if ctx ends.
func (o *outbound) backOff(ctx context.Context) bool {
	failedAt := time.Now()
	for time.Since(failedAt) < maxRedialDelay {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(redialDelay):
		}
		peer, _ := o.t.member(o.to)
		if peer.ProvenAt.After(failedAt) && time.Since(failedAt) >= o.minDelay {
			o.minDelay += redialDelay
			break
		}
	}
	return true
}

// connect dials the peer, and sends messages until the connection ends. It returns nil if this node
// ended the connection on purpose.
func (o *outbound) connect(ctx context.Context) (err error) {
	t := o.t
	peer, ok := t.member(o.to)
	if !ok {
		return errNotMember
	}
	raw, err := t.cfg.Gossip.DialStream(ctx, peer, silenceTimeout)
	if err != nil {
		t.noteFailure(o.to, Blocked)
		return err
	}
	c := t.watch(ctx, raw)
	defer c.abort(nil)
	opened := time.Now()
	defer func() {
		if err != nil && time.Since(opened) >= silenceTimeout/2 { // a peer that refuses the connection closes it at once
			t.noteFailure(o.to, Stalls)
		}
	}()
	cfg := t.cfg.Gossip.Config()
	if err := c.secureClient(cfg); err != nil {
		return err
	}

	closed := make(chan struct{})
	go func() {
		defer close(closed)
		c.abort(o.readKeepalives(c))
	}()
	err = o.write(c, hello{cluster: cfg.Cluster, from: cfg.Writer, to: o.to, number: t.dials.Add(1)})
	if err != nil {
		c.abort(err)
	}
	<-closed // after an end frame, the peer closes once it has received everything
	return err
}

func (o *outbound) readKeepalives(c *conn) error {
	var buf [16]byte
	for {
		if _, err := c.rw.Read(buf[:]); err != nil {
			return err
		}
		o.connected.Store(true)
	}
}

// write sends the hello, and then the queued messages in batches, with one flush per batch. It ends
// the connection after idleTimeout without messages, or when the gossip key for sending has changed.
func (o *outbound) write(c *conn, h hello) error {
	w := bufio.NewWriterSize(c.rw, bufferSize) // Flush reports the errors of earlier writes
	_, _ = w.Write(h.encode())
	var batch [][]byte
	var idle time.Duration
	for {
		batch = o.take(batch)
		for _, msg := range batch {
			writeFrame(w, msg)
			idle = 0
		}
		clear(batch)
		if err := w.Flush(); err != nil {
			return err
		}

		select {
		case <-c.ctx.Done():
			return context.Cause(c.ctx)
		case <-o.wake:
		case <-c.tick:
			rotated := !bytes.Equal(c.key, sendingKey(o.t.cfg.Gossip.Config()))
			if rotated || idle >= idleTimeout {
				writeLength(w, endOfStream)
				return w.Flush()
			}
			if idle > 0 {
				writeFrame(w, nil)
			}
			idle += keepaliveInterval
		}
	}
}
