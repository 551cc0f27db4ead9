package client

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// confirmLater repeats a settlement that got 202 until a node has the reservation, or reports it lost. In that case it charges the usage.
func (l *lease) confirmLater(ctx context.Context, usage map[string]int64) {
	if !hasUsage(usage) {
		return
	}
	id, _, _ := strings.Cut(l.id, ".")
	key := "openclaw-lost-" + id // the same for all scopes that share the reservation
	backlog := &l.client.backlog
	backlog.addFor(2*l.ttl+rememberedFor, func() error { // a renewed reservation lasts up to twice its ttl
		status, err := l.sendSettlement(ctx, usage)
		switch {
		case isForgotten(err):
			return fmt.Errorf("the usage %v of %s may have counted, so it is not charged: %w", usage, l.request.Limit, err)
		case hasStatus(err, http.StatusGone):
			backlog.add(func() error { return l.charge(ctx, usage, key) }) // a job of its own, which ends before the nodes forget the key
			return nil
		case err == nil && status == http.StatusAccepted:
			return errUnconfirmed
		}
		return err
	})
}
