package inbound

import (
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/key"
)

// blockedReading checks whether an application could read a blocked key from an irregular spelling
// of a cookie, as in "sid=x; SID=blocked". It returns the parts of that key, or nil. Irregular
// spellings are checked only for blocks, and are not rate limited, because SID may be an unrelated
// cookie that has the same value for all visitors.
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
