package reserve

import (
	"context"
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

var errNoMajority = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
	Detail: "this node reaches no majority of the voters that could store the reset; nothing was changed; retry, or use another node"}

// needsMajority reports whether op resets an ordinary quota, as an invoice does. The log of strict
// limits has a majority anyway.
func (k Keyed) needsMajority(op *limiter.Operation) bool {
	return k.R.Commit != nil && resetsQuota(op) && !hasStrict(op.Asks)
}

// CheckMajority precedes Do. It rejects the reset of a quota if no majority would confirm it. The
// reset would otherwise clear this node's usage, which a retry on another node does not report.
func (k Keyed) CheckMajority(op *limiter.Operation) error {
	if k.needsMajority(op) && !k.R.HasMajority(context.Background()) {
		return errNoMajority
	}
	return nil
}

// Confirm follows Do, also for a repeat. For the reset of a quota, it returns an error unless a
// majority of the voters has it.
func (k Keyed) Confirm(op *limiter.Operation) error {
	if !k.needsMajority(op) {
		return nil
	}
	r := k.R
	var parts []Part
	r.mu.Lock()
	known, _ := r.recordsOf(op)
	for _, rec := range known {
		parts = append(parts, rec.ID)
	}
	r.mu.Unlock()
	return r.Commit(parts)
}
