package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip/protocol"
)

// Method selects the Handler of a call. Method 0 is reserved for this package, which uses it to ask
// for versions.
type Method uint8

// Handler answers a member's request. It runs on a goroutine of its own, and may get the same
// request more than once.
type Handler func(request []byte) (response []byte, err error)

const (
	// MaxCall is the maximum size of a request or response, in bytes.
	MaxCall = 1 << 20

	maxCallPacket = 1100                   // largest body, in bytes, that is sent in a packet rather than on a stream
	resendAfter   = 100 * time.Millisecond // delay before a request packet is resent; twice the round-trip time is used if that is longer
	maxHandlers   = 1024                   // most handlers that run concurrently
	maxHandled    = 64 << 20               // most request bytes that running handlers hold in total
)

var errNotRunning = errors.New("gossip: not running")

// calls is the state of calls in both directions.
type calls struct {
	mu       sync.Mutex // guards the rest
	open     bool       // whether spawn may start goroutines
	stopped  chan struct{}
	lastID   uint64
	waiting  map[callID]chan callMessage // outgoing requests that await a response
	handling map[callID]bool             // incoming requests whose handlers are running
	bytes    int                         // total size of the requests in handling
}

// callID identifies a call by the other node's writer ID and the number that the caller gave the call.
type callID struct{ writer, id uint64 }

// Call sends a request to another member, and waits for the response until ctx ends. Lost packets
// are resent.
func (g *Gossip) Call(ctx context.Context, to Member, method Method, request []byte) ([]byte, error) {
	r := g.runner.Load()
	switch {
	case r == nil:
		return nil, errNotRunning
	case len(request) > MaxCall:
		return nil, fmt.Errorf("gossip: a request of %d bytes exceeds the limit of %d", len(request), MaxCall)
	case to.IsTooOld:
		return nil, fmt.Errorf("gossip: %s runs a release before %s", to.Node, minRelease)
	}
	id, response := r.calls.begin(to.Writer)
	defer r.calls.end(id)
	m := callMessage{typ: callRequest, method: method, from: g.cfg.Writer, to: to.Writer, id: id.id, body: request}
	encoded, stream := m.encode(), len(request) > maxCallPacket
	failed := make(chan error, 1)
	var resend <-chan time.Time
	for {
		if !r.spawn(func() { failed <- r.sendCall(to, encoded, stream) }) {
			return nil, errNotRunning
		}
		for again := false; !again; {
			select {
			case m := <-response:
				if m.typ == callFailure {
					return nil, fmt.Errorf("gossip: %s: %s", to.Node, m.body)
				}
				return m.body, nil
			case err := <-failed:
				if err != nil {
					return nil, fmt.Errorf("gossip: call to %s: %w", to.Node, err)
				}
				if !stream {
					resend = time.After(max(resendAfter, 2*to.RTT))
				}
			case <-resend:
				again = true
			case <-r.calls.stopped:
				return nil, errNotRunning
			case <-ctx.Done():
				return nil, fmt.Errorf("gossip: call to %s: %w", to.Node, ctx.Err())
			}
		}
	}
}

func (c *calls) begin(writer uint64) (callID, <-chan callMessage) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastID++
	id := callID{writer, c.lastID}
	c.waiting[id] = make(chan callMessage, 1)
	return id, c.waiting[id]
}

func (c *calls) end(id callID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waiting, id)
}

func (c *calls) start() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = true
}

func (c *calls) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open = false
	close(c.stopped)
}

// spawn runs f on a goroutine that Run waits for. It returns false if the node is not running.
func (r *runner) spawn(f func()) bool {
	r.calls.mu.Lock()
	defer r.calls.mu.Unlock()
	if r.calls.open {
		r.wg.Go(f)
	}
	return r.calls.open
}

// sendCall sends an encoded call message to a member. It may block for seconds if it uses a stream.
func (r *runner) sendCall(to Member, b []byte, stream bool) (err error) {
	r.g.counts.add(&protocol.Output{Messages: []protocol.Message{{Frame: b}}})
	entry := protocol.Entry{Node: to.Node, Writer: to.Writer, Addr: to.Addr}
	if stream {
		err = r.sendReliable(entry, b)
	} else {
		err = r.sendPacket(entry, b, time.Since(to.HeardAt) > r.g.cfg.Lease)
	}
	if err != nil {
		r.g.counts.drop(dropSend)
	}
	return err
}

// receiveCall handles an incoming request or response. It does not block, and does not retain b.
func (r *runner) receiveCall(b []byte) {
	m, ok := decodeCallMessage(b)
	switch {
	case !ok:
		r.g.counts.drop(protocol.DropGarbage)
		return
	case m.to != r.g.cfg.Writer: // addressed to an earlier run of this node
		return
	}
	m.body = bytes.Clone(m.body)
	if m.typ == callRequest {
		r.receiveRequest(m)
		return
	}
	r.calls.mu.Lock()
	response := r.calls.waiting[callID{m.from, m.id}]
	r.calls.mu.Unlock()
	select {
	case response <- m:
	default: // the response is a duplicate, or the call has ended
	}
}

func (r *runner) receiveRequest(m callMessage) {
	members := r.g.View().Members
	from := slices.IndexFunc(members, func(p Member) bool { return p.Writer == m.from })
	if from < 0 {
		r.g.counts.drop(protocol.DropUnknown)
		return
	}
	if members[from].IsTooOld {
		r.g.counts.drop(protocol.DropTooOld)
		return
	}
	c, id := &r.calls, callID{m.from, m.id}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.open || c.handling[id] {
		return
	}
	if len(c.handling) >= maxHandlers || c.bytes+len(m.body) > maxHandled {
		r.g.counts.drop(dropQueue)
		return
	}
	c.handling[id] = true
	c.bytes += len(m.body)
	r.wg.Go(func() {
		response := r.handle(m)
		// The caller does not resend a request that came by stream, so the response must use a
		// reliable stream too.
		_ = r.sendCall(members[from], response.encode(), max(len(m.body), len(response.body)) > maxCallPacket)
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.handling, id)
		c.bytes -= len(m.body)
	})
}

func (r *runner) handle(request callMessage) callMessage {
	handler := r.g.cfg.Handlers[request.method]
	if request.method == methodVersion {
		handler = r.versions.answer
	}
	m := callMessage{typ: callResponse, method: request.method, from: request.to, to: request.from, id: request.id}
	var err error
	if handler == nil {
		err = fmt.Errorf("unknown method %d", request.method)
	} else {
		m.body, err = handler(request.body)
	}
	if err != nil {
		m.typ, m.body = callFailure, []byte(err.Error())
	}
	return m
}
