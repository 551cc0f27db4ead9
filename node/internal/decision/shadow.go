package decision

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/limiter"
)

// A limit in shadow mode denies only blocked customers. If it cannot evaluate a request, because of
// the request's key, size or kind, it is skipped: its Ask is exempt, and has an empty key if the
// request has none. The Ask stays in the result, so that a reservation has a part for each member
// of its group.

// maySkip reports whether a limit that cannot evaluate the request is skipped, instead of causing
// an error. Limits in shadow mode are skipped in takes, reservations and the charges of a group.
// Other operations return the error, because they would silently do nothing. Envoy's requests are
// an exception, because an error would fail their other descriptors too.
func (req *Request) maySkip(l *limiter.Limit) bool {
	if !l.Shadow {
		return false
	}
	isGroupCharge := req.Op == Charge && l.Name != req.Name
	return req.Op.takes() || isGroupCharge || req.Missing == MissingIsCost
}

// onlySkipped reports whether all limits that use an argument may be skipped. The function uses
// reports whether a limit uses that argument.
func (req *Request) onlySkipped(limits []*limiter.Limit, uses func(*limiter.Limit) bool) bool {
	return !slices.ContainsFunc(limits, func(l *limiter.Limit) bool { return uses(l) && !req.maySkip(l) })
}

func isShadow(l *limiter.Limit) bool { return l.Shadow }

// enforced returns the limits that are not in shadow mode. The result may use the slice room as its
// storage.
func enforced(limits, room []*limiter.Limit) []*limiter.Limit {
	if !slices.ContainsFunc(limits, isShadow) {
		return limits
	}
	for _, l := range limits {
		if !l.Shadow {
			room = append(room, l)
		}
	}
	return room
}

// withoutKeyless removes the limits in shadow mode whose key a request lacks, unless no limit would
// be left.
func (req *Request) withoutKeyless(limits []*limiter.Limit) []*limiter.Limit {
	if !slices.ContainsFunc(limits, isShadow) {
		return limits
	}
	rest := slices.DeleteFunc(slices.Clone(limits), func(l *limiter.Limit) bool {
		_, err := req.keyFor(l)
		return l.Shadow && err != nil
	})
	if len(rest) == 0 {
		return limits
	}
	return rest
}

// keyIsFor reports whether Request.Key applies to l, a limit in shadow mode. In a group,
// Request.Key holds the key of the enforced limits, or of all limits if the enforced ones have
// none. It applies to l only if l has the same key names.
func (req *Request) keyIsFor(l *limiter.Limit) bool {
	if l.Name == req.Name || len(l.Keys) == 0 {
		return true
	}
	var room [8]*limiter.Limit
	var nameRoom [8]string
	limits := req.Set.Named(req.Name)
	names := appendKeyNames(nameRoom[:0], enforced(limits, room[:0]))
	if len(names) == 0 {
		names = appendKeyNames(names, limits)
	}
	return slices.EqualFunc(l.Keys, names, strings.EqualFold)
}
