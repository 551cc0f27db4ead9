package limiter_test

import (
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/embedded"
	"github.com/openclaw/edge/node/internal/limiter"
)

func init() {
	limiter.NewCalls = func(l *limiter.Limiter) limiter.Calls {
		return &embedded.API{Decisions: &decision.Service{Limiter: l, Start: l.StartGate()}}
	}
}
