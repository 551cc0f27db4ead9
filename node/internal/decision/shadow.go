package decision

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/limiter"
)

// A limit in shadow mode denies only blocked customers. If it cannot judge a request, because of its key, its size or its kind, it is skipped:
// its Ask is exempt, and has an empty key if there is none. It stays in the result, so that a reservation has a part for each member of its group.

// maySkip reports whether a limit is skipped instead of rejecting the request. Other operations than a take still reject a request that names the
// limit itself, as they would do nothing. Envoy is an exception: an error would fail its other descriptors too.
func (req *Request) maySkip(l *limiter.Limit) bool {
	return l.Shadow && (req.Op.takes() || req.Op == Charge && l.Name != req.Name || req.Missing == MissingIsCost)
}

// onlySkipped reports whether an argument matters only to limits that may be skipped.
func (req *Request) onlySkipped(limits []*limiter.Limit, uses func(*limiter.Limit) bool) bool {
	return !slices.ContainsFunc(limits, func(l *limiter.Limit) bool { return uses(l) && !req.maySkip(l) })
}

func isShadow(l *limiter.Limit) bool { return l.Shadow }

// enforced returns the limits that are not in shadow mode. It may store them in room.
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

// withoutKeyless removes the limits in shadow mode whose key a request lacks, unless no limit would be left.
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

// keyIsFor reports whether Request.Key is the key of a limit in shadow mode. In a group, it is that of the enforced limits, if they have one.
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
