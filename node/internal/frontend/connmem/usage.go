package connmem

import (
	"net"
	"sync/atomic"
)

// Usage is what a server tells a Pool about one connection. The zero value is idle, and in no Pool.
type Usage struct {
	busy    atomic.Bool
	calls   atomic.Int32
	buffers atomic.Int64 // the largest argument of NoteBuffers
	pool    *Pool
	cost    int64 // in bytes; 0 outside of the pool
}

// Of returns the Usage of a connection, of one that wraps it, or of the LocalAddr of a gRPC
// connection. Anything else gets a new Usage.
func Of(c any) *Usage {
	switch c := c.(type) {
	case interface{ Usage() *Usage }:
		return c.Usage()
	case interface{ NetConn() net.Conn }:
		return Of(c.NetConn())
	}
	return new(Usage)
}

// SetBusy records whether a request is in progress, from its first byte until its response has been
// sent.
func (u *Usage) SetBusy(busy bool) { u.busy.Store(busy) }

// AddCalls is like SetBusy, for a protocol with concurrent calls.
func (u *Usage) AddCalls(n int32) { u.calls.Add(n) }

func (u *Usage) isIdle() bool { return !u.busy.Load() && u.calls.Load() == 0 }

// NoteBuffers records that a buffer has grown to so many bytes. It counts twice, because TLS or a
// parser keeps a copy.
func (u *Usage) NoteBuffers(bytes int) {
	if u.pool != nil && int64(bytes) > u.buffers.Load() {
		u.grow(int64(bytes))
	}
}

func (u *Usage) grow(buffers int64) {
	u.pool.mu.Lock()
	defer u.pool.mu.Unlock()
	added := 2 * (buffers - u.buffers.Load())
	if added > 0 && u.cost > 0 {
		u.buffers.Store(buffers)
		u.cost += added
		u.pool.total += added
	}
}
