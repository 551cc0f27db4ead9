package limiter

import (
	"net/netip"
	"time"

	"github.com/openclaw/edge/node/internal/diagnostics/rejections"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/request/netset"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/private"
)

func init() {
	private.Of = func(n any) private.Limiter { return internals{n.(*Limiter)} }
	private.CollectionOf = func(b any) *store.Collection { return &b.(*Buckets).collection }
}

// internals implements private.Limiter. It holds only a pointer, so that converting it to an
// interface does not allocate.
type internals struct{ *Limiter }

func (n internals) Store() *store.Store               { return n.store }
func (n internals) Denials() *denials.Table           { return n.denials }
func (n internals) Rejections() *rejections.Monitor   { return &n.rejections }
func (n internals) StartGate() *startup.Gate          { return &n.start }
func (n internals) SetProxies(proxies []netip.Prefix) { n.proxies = netset.Merge(proxies) }

func (n internals) TimeOfDay() time.Time { return n.clock.Now() }

func (n internals) PreciseTime() time.Time {
	now, _ := n.clock.Precise()
	return now
}

func (n internals) Charge(l *Limit, key string, tokens int64) (fitted int64, overflowed bool) {
	return n.adjustAt(l, key, tokens)
}

func (n internals) HasUsage() (used bool) {
	n.store.Each(false, func(b *store.Handle) { used = used || len(b.Slots()) > 0 })
	return used
}

func (n internals) WithStore(s *store.Store, freedBy func(*Limit, string, int64) (time.Time, bool)) any {
	return &Limiter{shared: n.shared, store: s, freedBy: freedBy}
}
