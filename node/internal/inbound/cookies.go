package inbound

import (
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/internal/match"
	"github.com/openclaw/edge/node/limit"
)

// blockedReading returns the values of a blocked key that an application may read instead of the given ones, as in "sid=x; SID=blocked", or nil.
// Such readings are not counted: SID may be another cookie, with one value for all visitors.
func (s *Source) blockedReading(l *limit.Limit, values []string) []string {
	parts := key.Parts(l.KeySpec)
	for i := range parts {
		if parts[i].Source != key.Cookie || l.PlanChanges() == 0 {
			continue
		}
		headers, _ := s.request.Header("Cookie")
		if _, described := s.request.Attribute(api.AttrPeer); described {
			headers, _ = s.request.Attribute(api.AttrRaw + api.AttrCookie + parts[i].Field)
		}
		for _, reading := range match.IrregularCookies(headers, parts[i].Field) {
			other := append([]string(nil), values...) // unlike slices.Clone, this lets values stay on the stack
			other[i] = reading
			if k, err := key.FromValues(l.KeySpec, slices.Clone(other), nil); err == nil && k.Bucket != "" {
				if _, blocked := l.ForCustomer(k.Bucket, k.Parts()); blocked {
					return other
				}
			}
		}
	}
	return nil
}
