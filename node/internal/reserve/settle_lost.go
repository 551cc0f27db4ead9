package reserve

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

// confirmWithin is how long members have to confirm that they lack a reservation.
const confirmWithin = time.Second

// estimateOnly is a prefix for the ID in ConfirmLack. It asks a member to ignore placeholders,
// which are settlements stored without their reservation.
const estimateOnly = "estimate:"

var (
	errLost = &api.Refusal{Status: http.StatusGone,
		Detail: "no node has a record of this reservation, possibly because of a crash or an erasure; the settlement was not counted; unless the customer was erased, record the usage with POST /v1/charge/LIMIT/KEY"}

	errUnknown  = errors.New("reserve: this node has no record of the reservation")
	errMayExist = errors.New("reserve: the reservation may exist")
)

// SettleUnlessLost is like SettleTogether, but returns status 410 and records nothing if all
// members confirm that they lack the reservation. It may wait up to a second for them. A repeated
// settlement also gets 410 once it has been withdrawn: see settle_withdraw.go.
func (r *Reservations) SettleUnlessLost(id string, used func(l *limiter.Limit) (int64, error)) ([]Settled, error) {
	out, err := r.settle(id, used, false)
	if err == nil && out[0].Again && r.withdrawIfLost(id) {
		return nil, errLost
	}
	if !errors.Is(err, errUnknown) {
		return out, err
	}
	lost := r.mayDeclareLost() && r.othersLack(id, confirmWithin)
	out, err = r.settle(id, used, !lost) // try again even if it is lost, because the reservation may have arrived meanwhile
	if errors.Is(err, errUnknown) {
		return nil, errLost
	}
	return out, err
}

// mayDeclareLost reports whether this node knows all members that could have a reservation. If
// there are strict limits, it must also reach their leader, or it could be a new node that has not
// found its cluster yet.
func (r *Reservations) mayDeclareLost() bool {
	_, hasLeader := r.Takes.Coordinates()
	return r.caughtUp() && (hasLeader || !r.Takes.HasStrict())
}

// othersLack reports whether all other members confirm in time that they lack a reservation. It
// returns false at once if a member has been silent for gossip.lease.
func (r *Reservations) othersLack(id string, within time.Duration) bool {
	v := r.View()
	others := slices.DeleteFunc(slices.Clone(r.Refill.State.Load().Expected(v)), func(m gossip.Member) bool { return m.Node == v.Self })
	if slices.ContainsFunc(others, func(m gossip.Member) bool {
		return r.Confirm == nil || v.At.Sub(m.HeardAt) >= r.Refill.Lease
	}) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	for _, m := range others {
		g.Go(func() error { return r.Confirm(ctx, m, id) })
	}
	return g.Wait() == nil
}

// ConfirmLack returns nil if this node has caught up, and has no record of a reservation. A
// placeholder, which is a settlement stored without its reservation, counts as a record, because
// that settlement was accepted and may still be applied. A node that is about to cancel such a
// settlement prefixes id with estimateOnly, which makes ConfirmLack ignore placeholders.
func (r *Reservations) ConfirmLack(id string) error {
	if !r.caughtUp() {
		return errMayExist
	}
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	id, withdrawing := strings.CutPrefix(id, estimateOnly)
	if !withdrawing {
		return r.lacks(id, now)
	}
	parts, err := r.findParts(nil, id, now)
	if hasEstimate(parts) {
		return errMayExist
	}
	return err
}

// lacks returns nil if an id is valid, and this node has no record of it. Caller holds mu.
func (r *Reservations) lacks(id string, now int64) error {
	parts, err := r.parts(nil, id, now, func(*limiter.Limit) (int64, error) { return 0, nil })
	if err == nil && hasRecord(parts) {
		return errMayExist
	}
	return err
}

func hasEstimate(parts []part) bool {
	return slices.ContainsFunc(parts, func(p part) bool { return p.rec != nil && p.rec.Known() })
}

func hasRecord(parts []part) bool {
	return slices.ContainsFunc(parts, func(p part) bool { return p.rec != nil })
}
