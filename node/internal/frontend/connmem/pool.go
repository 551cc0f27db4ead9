// Package connmem keeps the connections of all ports within one memory allowance, by ending those
// that have been idle longest.
//
// The cost of a connection is an estimate. The garbage collector's figure would come too late for a
// burst of connections, and would end them during each snapshot.
package connmem

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const trimInterval = 100 * time.Millisecond

// Port is a listener of package listen.
type Port interface {
	// CountIn adds the port's connections to p. It must be called before the first Accept.
	CountIn(p *Pool, hasTLS bool)
}

// Conn is an accepted connection.
type Conn interface {
	Usage() *Usage
	// LastUsed returns a monotonic time, in any unit.
	LastUsed() int64
	// CloseRead makes the server close the connection. Unlike Close, it lets the server answer a
	// request that has arrived just now.
	CloseRead() error
}

// Pool is the open connections of a node. A nil Pool has room for any number.
type Pool struct {
	allowance func() int64
	log       *slog.Logger
	ended     atomic.Int64 // connections, since the last warning

	mu    sync.Mutex // guards what follows, and Usage.cost
	conns map[Conn]struct{}
	total int64 // the cost of conns, in bytes
}

// NewPool returns an empty Pool. allowance returns the bytes that its connections may use now.
func NewPool(allowance func() int64, log *slog.Logger) *Pool {
	return &Pool{allowance: allowance, log: log, conns: map[Conn]struct{}{}}
}

// Add counts a new connection, and ends idle ones to make room for it. It reports whether that
// succeeded. In either case, Remove must follow.
func (p *Pool) Add(c Conn, bytes int64) (fits bool) {
	if p == nil {
		return true
	}
	fits = p.makeRoom(bytes)
	u := c.Usage()
	p.mu.Lock()
	defer p.mu.Unlock()
	u.pool = p
	u.cost = bytes
	p.conns[c] = struct{}{}
	p.total += bytes
	return fits
}

// Remove stops counting a connection. It may be called more than once.
func (p *Pool) Remove(c Conn) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.remove(c)
}

func (p *Pool) remove(c Conn) {
	u := c.Usage()
	p.total -= u.cost
	u.cost = 0
	delete(p.conns, c)
}

// MayWait reports whether a request may wait for tokens while so many connections do. A quarter of
// the room stays free for settlements.
func (p *Pool) MayWait(waiting int) bool {
	if p == nil {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	average := p.total / int64(max(1, len(p.conns)))
	return int64(waiting)*average < p.allowance()/4*3
}

// makeRoom ends idle connections unless so many more bytes fit, and reports whether they fit then.
func (p *Pool) makeRoom(bytes int64) bool {
	room := p.allowance() - bytes
	var ending []Conn
	p.mu.Lock()
	if p.total > room {
		ending = p.removeIdle(room - room/32) // more than necessary, so that not every new connection sorts them all
	}
	fits := p.total <= room
	p.mu.Unlock()
	for _, c := range ending {
		_ = c.CloseRead() // fails only if c has ended
	}
	p.ended.Add(int64(len(ending)))
	return fits
}

// removeIdle removes the longest-idle connections until the rest costs at most target, and returns
// them.
func (p *Pool) removeIdle(target int64) (removed []Conn) {
	type candidate struct {
		Conn
		lastUsed int64
	}
	var idle []candidate
	for c := range p.conns {
		if c.Usage().isIdle() {
			idle = append(idle, candidate{c, c.LastUsed()})
		}
	}
	slices.SortFunc(idle, func(a, b candidate) int { return cmp.Compare(a.lastUsed, b.lastUsed) })
	for _, c := range idle {
		if p.total <= target {
			break
		}
		p.remove(c.Conn)
		removed = append(removed, c.Conn)
	}
	return removed
}

// Run follows a shrinking allowance and growing buffers until ctx ends. It logs a warning at most
// once a minute.
func (p *Pool) Run(ctx context.Context) {
	tick := time.NewTicker(trimInterval)
	defer tick.Stop()
	var warned time.Time
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		p.makeRoom(0)
		if p.ended.Load() > 0 && time.Since(warned) >= time.Minute {
			warned = time.Now()
			p.log.Warn("closed idle connections to stay below --max-memory; raise it, or use smaller connection pools",
				"closed", p.ended.Swap(0), "allowed_bytes", p.allowance())
		}
	}
}
