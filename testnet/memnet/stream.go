package memnet

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Streams behave as TCP does where memberlist can see it: bytes in order and
// late, a window, EOF after the last byte, resets. A cut direction holds its
// bytes back, and what waits longer than stallAtMost resets both ends.
// Simplified: a receiver's acknowledgements are not modelled, so with only the
// way back cut an open stream goes on; a new one cannot be opened.
const (
	window      = 1 << 20 // bytes written and not yet read, one direction; then Write waits
	segment     = 64 << 10
	stallAtMost = 10 * time.Second
	stallAgain  = 200 * time.Millisecond // between looks whether a cut has healed; the least that a lost segment costs
)

// conn is one end of a stream.
type conn struct {
	net           *Network
	owner         *transport
	in, out       *half
	local, remote net.Addr

	changed               *sync.Cond // at all that Read or Write may wait for
	readUntil, writeUntil time.Time  // deadlines; zero: none
	closed                bool       // this end was closed by its owner
	broken                error      // the stream was reset
}

// half is one direction of a stream.
type half struct {
	lane    *lane
	dialed  *lane // the lane over which the stream was opened
	from    *conn
	to      *conn
	queue   []chunk // written, not arrived
	arrived []byte  // arrived, not read
	unread  int     // bytes in queue and arrived
	ended   bool    // the FIN arrived
	flight  flight
	busy    time.Duration // until when Link.StreamRate is used up
	stalled time.Duration
	waiting bool // since stalled, for a cut to heal
}

// initialWindow is Linux's first congestion window, in bytes.
const initialWindow = 10 * 1448

// flight is the bytes that a stream sends in one round trip.
type flight struct {
	at         time.Duration
	size, sent int
}

// wait returns how long the last of so many more bytes waits for the congestion window.
func (f *flight) wait(now time.Duration, bytes int, roundTrip time.Duration) time.Duration {
	if f.size == 0 || now >= f.at+roundTrip {
		*f = flight{at: now, size: max(f.size, initialWindow)}
	}
	for f.sent += bytes; f.sent > f.size; {
		*f = flight{at: f.at + roundTrip, size: min(2*f.size, window), sent: f.sent - f.size}
	}
	return max(0, f.at-now)
}

// chunk is a part of a stream under way; fin stands behind the last.
type chunk struct {
	at   time.Duration
	body []byte
	fin  bool
}

// connect returns both ends of a new stream; n.mu is held.
func (n *Network) connect(from, to *transport) (near, far *conn) {
	n.port = 32768 + (n.port+1)%28232 // Linux's ephemeral ports
	local := &net.TCPAddr{IP: from.udp.IP, Port: n.port}
	remote := &net.TCPAddr{IP: to.udp.IP, Port: to.udp.Port}
	near = &conn{net: n, owner: from, local: local, remote: remote, changed: sync.NewCond(&n.mu)}
	far = &conn{net: n, owner: to, local: remote, remote: local, changed: sync.NewCond(&n.mu)}
	near.out = &half{lane: n.lane(from.addr, to.addr), from: near, to: far}
	far.out = &half{lane: n.lane(to.addr, from.addr), from: far, to: near}
	near.out.dialed, far.out.dialed = near.out.lane, near.out.lane
	near.in, far.in = far.out, near.out
	from.conns = append(from.conns, near)
	to.conns = append(to.conns, far)
	return near, far
}

// chunkSize returns how many bytes may arrive at once. A narrow stream delivers some four times a second. The mutex is held.
func (h *half) chunkSize() int {
	if rate := h.from.net.link(h.lane).StreamRate; rate > 0 {
		return min(segment, max(1, rate/4))
	}
	return segment
}

// put writes a chunk behind the others; the mutex is held.
func (h *half) put(c chunk) {
	n := h.from.net
	link := n.link(h.lane)
	fate := link.draw(h.lane.streams)
	delay := fate.delay
	for tries := 0; fate.lost && tries < lossRetries; tries++ {
		fate = link.draw(h.lane.streams)
		delay += stallAgain + 2*link.Delay
	}
	if link.SlowStart {
		delay += h.flight.wait(n.now(), len(c.body), 2*link.Delay)
	}
	if link.StreamRate > 0 {
		h.busy = max(h.busy, n.now()) + time.Duration(len(c.body))*time.Second/time.Duration(link.StreamRate)
		delay += h.busy - n.now()
	}
	c.at = n.now() + delay // or later: it does not overtake those before it
	h.unread += len(c.body)
	h.queue = append(h.queue, c)
	if len(h.queue) == 1 {
		n.expect(arrival{at: c.at, half: h})
	}
}

// pump lets arrive what is due and expects the next; the mutex is held.
func (h *half) pump(now time.Duration) {
	n := h.from.net
	if len(h.queue) == 0 {
		return // reset meanwhile
	}
	if h.lane.cut || h.dialed.noTCP {
		if !h.waiting {
			h.waiting, h.stalled = true, now
		}
		if now-h.stalled >= stallAtMost {
			h.from.reset()
			return
		}
		n.expect(arrival{at: now + stallAgain, half: h})
		return
	}
	h.waiting = false
	for len(h.queue) > 0 && h.queue[0].at <= now {
		c := h.queue[0]
		h.queue = h.queue[1:]
		if h.to.closed && !c.fin {
			h.from.reset() // nobody will read it: TCP answers with a reset
			return
		}
		n.record("TCP", pair{h.from.owner.addr, h.to.owner.addr}, c.body)
		h.arrived = append(h.arrived, c.body...)
		h.ended = h.ended || c.fin
	}
	h.to.changed.Broadcast()
	if len(h.queue) > 0 {
		n.expect(arrival{at: h.queue[0].at, half: h})
	}
}

// reset breaks both ends; what has arrived can still be read. The mutex is held.
func (c *conn) reset() {
	for _, end := range []*conn{c, c.out.to} {
		end.out.queue = nil
		if end.broken == nil {
			end.broken = os.NewSyscallError("stream", syscall.ECONNRESET)
		}
		end.changed.Broadcast()
	}
}

// Read returns what has arrived, before any error.
func (c *conn) Read(b []byte) (int, error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		switch h := c.in; {
		case c.closed:
			return 0, c.failed("read", net.ErrClosed)
		case past(c.readUntil):
			return 0, c.failed("read", os.ErrDeadlineExceeded)
		case len(b) == 0:
			return 0, nil
		case len(h.arrived) > 0:
			got := copy(b, h.arrived)
			h.arrived = h.arrived[got:]
			h.unread -= got
			h.from.changed.Broadcast()
			return got, nil
		case c.broken != nil:
			return 0, c.failed("read", c.broken)
		case h.ended:
			return 0, io.EOF
		}
		c.changed.Wait()
	}
}

// Write waits only for room in the window, as a socket does.
func (c *conn) Write(b []byte) (done int, err error) {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	for {
		room := window - c.out.unread
		switch {
		case c.closed:
			return done, c.failed("write", net.ErrClosed)
		case c.broken != nil:
			return done, c.failed("write", c.broken)
		case past(c.writeUntil):
			return done, c.failed("write", os.ErrDeadlineExceeded)
		case done == len(b):
			return done, nil
		case room > 0:
			next := done + min(len(b)-done, room, c.out.chunkSize())
			c.out.put(chunk{body: bytes.Clone(b[done:next])})
			done = next
		default:
			c.changed.Wait()
		}
	}
}

func past(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

func (c *conn) failed(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.local, Addr: c.remote, Err: err}
}

// Close ends both directions for this end; what it wrote still arrives, and
// then EOF.
func (c *conn) Close() error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.failed("close", net.ErrClosed)
	}
	c.shut()
	return nil
}

// shut closes this end; the mutex is held.
func (c *conn) shut() {
	c.closed = true
	c.owner.conns = slices.DeleteFunc(c.owner.conns, func(open *conn) bool { return open == c })
	if c.broken == nil {
		c.out.put(chunk{fin: true})
	}
	c.changed.Broadcast()
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) SetReadDeadline(t time.Time) error  { return c.setDeadline(&c.readUntil, t) }
func (c *conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.writeUntil, t) }
func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *conn) setDeadline(of *time.Time, t time.Time) error {
	c.net.mu.Lock()
	defer c.net.mu.Unlock()
	if c.closed {
		return c.failed("set", net.ErrClosed)
	}
	*of = t
	c.changed.Broadcast()
	if wait := time.Until(t); wait > 0 {
		time.AfterFunc(wait, func() {
			c.net.mu.Lock() // a reader or writer that has just found time left waits before it is over
			defer c.net.mu.Unlock()
			c.changed.Broadcast()
		})
	}
	return nil
}
