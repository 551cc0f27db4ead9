package reserve_test

import (
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/frontend/embedded"
	"github.com/openclaw/edge/node/internal/reserve"
)

func init() {
	reserve.NewCalls = func(r *reserve.Reservations) reserve.Calls {
		return &embedded.API{Decisions: &decision.Service{Limiter: r.Takes, Reservations: r, Start: r.Takes.StartGate()}}
	}
}
