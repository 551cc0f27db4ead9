package limiter

import (
	"time"

	"github.com/openclaw/edge/node/internal/diagnostics/denials"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/support/private"
	"github.com/openclaw/edge/node/internal/support/startup"
)

func init() {
	private.Store = func(n any) *store.Store { return n.(*Limiter).store }
	private.Denials = func(n any) *denials.Table { return n.(*Limiter).denials }
	private.StartGate = func(n any) *startup.Gate { return &n.(*Limiter).start }
	private.Charge = func(n any, l *Limit, key string, tokens int64) (int64, bool) {
		return n.(*Limiter).adjustAt(l, key, tokens)
	}
	private.LimiterOn = func(n any, s *store.Store, freedBy func(*Limit, string, int64) (time.Time, bool)) any {
		return &Limiter{shared: n.(*Limiter).shared, store: s, freedBy: freedBy}
	}
}
