package reserve

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/estimate"
	"github.com/openclaw/edge/node/limiter"
)

// agree returns a reader's own result. In tests, that must equal the result of estimate.Scope.Locate.
func agree[T comparable](reader string, own, located T) T {
	if testing.Testing() && own != located {
		panic(fmt.Sprint(reader, ": ", own, ", but located ", located))
	}
	return own
}

func forPlan(p estimate.Place) estimate.Place { return min(p, estimate.Ended) }

func (r *Reservations) placeByHand(l *limiter.Limit, rec *reservation) estimate.Place {
	key := rec.bucketKey()
	switch ended := !r.isInWindow(l.For(key), rec.made(), rec.source()); {
	case !ended && r.isCounted(l, key, rec.source()):
		return estimate.Current
	case ended && l.Previous() != nil && r.isCounted(l.Previous(), key, rec.source()):
		return estimate.Previous
	case ended && l.Steps() && r.isCounted(l, key, rec.source()):
		return estimate.Carried
	}
	return estimate.Ended
}

func (r *Reservations) windowByHand(l *limiter.Limit, take *reservation) *limiter.Limit {
	if !r.isInWindow(l.For(take.bucketKey()), take.made(), take.source()) {
		l = l.Previous()
	}
	if l == nil || r.isSetAside(l, take.source()) {
		return nil
	}
	return l
}

func (r *Reservations) holdsByHand(l *limiter.Limit, key string, resetAt int64, h *hold) bool {
	mayBeSetAside := h.counter != 0 || h.takenAt <= r.editedAt()
	if !h.apart && (h.takenAt <= resetAt || mayBeSetAside && r.isSetAside(l, h.source)) {
		return false
	}
	if h.apart && h.takenAt <= r.editedAt()-1000 && r.isSetAside(l, source{takenAt: h.takenAt + 1000}) {
		return false
	}
	return r.isInWindow(l.For(key), h.made, h.source) && h.apart == l.InFlight
}

func (r *Reservations) staysAsideByHand(l *limiter.Limit, rec *reservation) bool {
	from, key := rec.source(), rec.bucketKey()
	switch {
	case l == nil || l.Stored(key) != key:
		return true
	case l.Window == crdt.NoWindow:
		return r.isSetAside(l, from)
	case r.isInWindow(l.For(key), rec.made(), from):
		return r.isSetAside(l, from)
	}
	start, _ := l.Interval().Around(time.UnixMilli(from.takenAt), l.Start().Location())
	return from.counter != 0 && from.counter != crdt.Generation(start)
}
