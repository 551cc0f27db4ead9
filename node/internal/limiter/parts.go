package limiter

import (
	"net/netip"
	"time"

	"github.com/openclaw/edge/node/internal/diagnostics/rejections"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/request/netset"
	"github.com/openclaw/edge/node/internal/store"
)

// Store returns the buckets.
func (n *Limiter) Store() *store.Store { return n.store }

// Denials returns the denial log.
func (n *Limiter) Denials() *denials.Table { return n.denials }

// Rejections returns the monitor of misconfigured callers.
func (n *Limiter) Rejections() *rejections.Monitor { return &n.rejections }

// StartGate returns the gate at which calls wait for the node's start.
func (n *Limiter) StartGate() *startup.Gate { return &n.start }

// SetProxies sets the trusted proxies, which Count leaves out. It must be called before the
// limiter is used.
func (n *Limiter) SetProxies(proxies []netip.Prefix) { n.proxies = netset.Merge(proxies) }

// PreciseTime is like Now, but reads the system clock instead of returning the time of
// the last tick.
func (n *Limiter) PreciseTime() time.Time {
	now, _ := n.clock.Precise()
	return now
}

// HasUsage reports whether any bucket was used, even if it has been reset since. A denied take
// uses none.
func (n *Limiter) HasUsage() (used bool) {
	n.store.Each(false, func(b *store.Handle) { used = used || len(b.Slots()) > 0 })
	return used
}

// WithStore returns a limiter that shares the limits and clocks of this one, but uses the
// buckets in s, and freedBy to look up reservations.
func (n *Limiter) WithStore(s *store.Store, freedBy func(*Limit, string, int64) (time.Time, bool)) *Limiter {
	return &Limiter{shared: n.shared, store: s, freedBy: freedBy}
}
