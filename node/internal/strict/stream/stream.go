// Package stream sends ordered messages between members, over long-lived TCP connections on the
// gossip port. See DESIGN.md.
package stream

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/openclaw/edge/gossip"
)

// MaxMessage is the size of the largest message.
const MaxMessage = 8 << 20

// Config describes a Transport. All fields are required.
type Config struct {
	Gossip *gossip.Gossip
	// Receive gets each peer's messages in order, and may keep them. Calls for different peers are
	// concurrent. A call that blocks for two seconds breaks the connection.
	Receive func(from uint64, msg []byte)
	Log     *slog.Logger
}

// Transport manages one node's stream connections. A peer is identified by its gossip writer ID,
// which is new each time its process starts.
type Transport struct {
	cfg     Config
	dials   atomic.Uint64 // numbers the connections that this node opens
	dropped atomic.Uint64
	wg      sync.WaitGroup

	sent, received atomic.Uint64 // bytes

	mu       sync.Mutex      // guards the rest, and the queues of out
	ctx      context.Context // nil before Run
	out      map[uint64]*outbound
	in       map[uint64]*inbound // the latest connection of each member
	failures map[uint64]failure  // the recent ones of outbound connections
	stopping bool
}

// New returns a Transport without connections.
func New(cfg Config) *Transport {
	return &Transport{cfg: cfg, out: make(map[uint64]*outbound), in: make(map[uint64]*inbound), failures: make(map[uint64]failure)}
}

// Run sends and receives until ctx ends. Each connection has a goroutine that reads, one that
// writes, and a watchdog. Messages that are still queued at the end are dropped.
func (t *Transport) Run(ctx context.Context) error {
	t.mu.Lock()
	t.ctx = ctx
	for _, o := range t.out {
		t.wg.Go(func() { o.run(ctx) })
	}
	t.mu.Unlock()
	t.cfg.Gossip.AcceptStreams(t.accept)

	<-ctx.Done()
	t.mu.Lock()
	t.stopping = true
	t.mu.Unlock()
	t.wg.Wait()
	return nil
}

// Send queues a message, which the caller must not modify afterwards. It never blocks, and connects
// if necessary. Messages arrive in order and at most once, but are dropped if the link breaks or
// the queue is full. An empty message only opens the connection, or keeps it open.
func (t *Transport) Send(to uint64, msg []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stopping {
		return
	}
	o := t.out[to]
	if o == nil {
		o = &outbound{t: t, to: to, wake: make(chan struct{}, 1)}
		t.out[to] = o
		if t.ctx != nil {
			t.wg.Go(func() { o.run(t.ctx) })
		}
	}
	o.push(msg)
}

// Connected reports whether a peer has accepted this node's connection, and the connection is still
// up. It does not dial.
func (t *Transport) Connected(to uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.out[to]
	return o != nil && o.connected.Load()
}

// Dropped returns the number of messages that were discarded before they were written.
func (t *Transport) Dropped() uint64 { return t.dropped.Load() }

// Bytes returns the total bytes that all connections have written and read, including handshakes,
// keepalives and TLS overhead.
func (t *Transport) Bytes() (sent, received uint64) { return t.sent.Load(), t.received.Load() }

func (t *Transport) member(writer uint64) (gossip.Member, bool) {
	members := t.cfg.Gossip.View().Members
	i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Writer == writer && !m.IsTooOld })
	if i < 0 {
		return gossip.Member{}, false
	}
	return members[i], true
}

func (t *Transport) isMember(writer uint64) bool {
	_, ok := t.member(writer)
	return ok
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
