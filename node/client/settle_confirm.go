package client

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// confirmLater follows up on a settlement that got 202, which means that the node did not know the
// reservation yet. It repeats the settlement in the background until a node confirms it. If a node
// reports the reservation as lost, it charges the usage instead.
func (l *lease) confirmLater(ctx context.Context, usage map[string]int64) {
	if !hasUsage(usage) {
		return
	}
	id, _, _ := strings.Cut(l.id, ".")
	key := "openclaw-lost-" + id // the same for all WithReservation calls that share the reservation, so the charge counts once
	backlog := &l.client.backlog
	backlog.addFor(2*l.ttl+rememberedFor, func() error { // a renewed reservation lasts up to twice its ttl
		status, err := l.sendSettlement(ctx, usage)
		switch {
		case isForgotten(err):
			return fmt.Errorf("the usage %v of %s may have counted, so it is not charged: %w", usage, l.request.Limit, err)
		case hasStatus(err, http.StatusGone):
			// The charge is a separate job with a shorter lifetime, so its retries end before the
			// nodes forget the idempotency key.
			backlog.add(func() error { return l.charge(ctx, usage, key) })
			return nil
		case err == nil && status == http.StatusAccepted:
			return errUnconfirmed
		}
		return err
	})
}
