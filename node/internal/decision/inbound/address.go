package inbound

import (
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/request/forwarded"
)

// AddressChain returns the addresses of a bound request, if the limits read the client's from it.
// Otherwise the chain is empty.
func AddressChain(req *decision.Request, limits []*limit.Limit) forwarded.Chain {
	readsAddress := func(l *limit.Limit) bool {
		return slices.Contains(l.Rule.Needs(), api.AttrPeer) || req.Source != nil && slices.Contains(specs.Of(l).Needs(), api.AttrPeer)
	}
	subject, ok := req.Attributes.(forwarded.Chained)
	if !ok || !slices.ContainsFunc(limits, readsAddress) {
		return forwarded.Chain{}
	}
	return subject.Chain()
}
