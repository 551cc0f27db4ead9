package reserve

import (
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

// errRenewalUndecided is returned if the leader has not confirmed a renewal. The client must not
// rely on such a renewal, because the leader may let the reservation expire.
var errRenewalUndecided = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
	Detail: "the leader of strict limits did not confirm this renewal; retry it with the same amounts and ttl, and stop the work if the reservation expires first"}

// renewsOnLeader reports whether a renewal changes a strict limit, and so has to be forwarded to
// the leader. Caller holds mu.
func (r *Reservations) renewsOnLeader(parts []part) bool {
	if r.draft != nil || !r.Takes.HasStrict() {
		return false
	}
	isStrict := func(rest remainder) bool {
		l := r.Takes.Find(rest.limit)
		return l != nil && l.Strict
	}
	return slices.ContainsFunc(parts, func(p part) bool {
		return r.isStrict(p.rec) || r.hasStrictShare(p.rec) || slices.ContainsFunc(r.remainders(p.rec, p.used), isStrict)
	})
}

// renewalFor returns the operation that asks the leader to renew a reservation.
func renewalFor(id string, ttl time.Duration, parts []part) *limiter.Operation {
	op := &limiter.Operation{Kind: limiter.OpRenew, ID: id, TTL: ttl}
	for _, p := range parts {
		op.Reservations = append(op.Reservations, p.id)
		if !p.unreported {
			named := &limiter.Limit{Definition: crdt.Definition{Name: p.rec.Limit}} // only the name, because the limit may have been removed
			op.Asks = append(op.Asks, limiter.Ask{Decision: limiter.Decision{Limit: named, Cost: p.used}})
		}
	}
	return op
}
