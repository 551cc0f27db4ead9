package view

import (
	"net/netip"
	"slices"

	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// The values of api.Used.Applies.
const (
	always    = ""
	sometimes = "sometimes"
	never     = "never"
)

// ClientOf returns the address or network among the keys of a lookup, or an invalid one if they
// have none.
func ClientOf(limits []*limiter.Limit, keys decision.Args) netip.Prefix {
	for _, l := range limits {
		if i := key.AddressIndex(l.KeySpec); i >= 0 && keys.Value(l.Keys[i]) != "" {
			return key.ParseNetwork(keys.Value(l.Keys[i]))
		}
	}
	return netip.Prefix{}
}

// Narrow determines whether the limit applies to the key's requests from client, a result of ClientOf.
func (k *Key) Narrow(client netip.Prefix) {
	switch some, all := match.AppliesFrom(k.Numbers.Rule, client); {
	case !some || k.Numbers.Exempts(k.Next.Key):
		k.applies = never
	case !all:
		k.applies = sometimes
	}
}

// concerns reports whether a lack of tokens in the chain says something about the customer. A
// conditional limit without capacity is empty for everyone, so it does only if the customer has
// used it.
func (c chain) concerns() bool {
	if c[0].applies == sometimes {
		return slices.ContainsFunc(c, func(k *Key) bool { return k.Numbers.Effective() > 0 || k.Bucket.Used > 0 })
	}
	return c[0].applies == always
}
