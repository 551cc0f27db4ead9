// Package inbound connects a decision to the HTTP request that it is about: a proxy's check, a
// request in the embedded middleware, or the description in a remote middleware's take. The request
// supplies the attributes for conditions and, if the caller names none, the keys.
package inbound

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// Source is a decision.KeySource. It may be reused for the next request, which saves its allocations.
type Source struct {
	request    caller.Request
	name       string     // the limit or group
	defaultKey string     // for limits without a key setting
	keys       key.Buffer // all keys of this request
}

// Trust holds the node's settings for identifying the sender of a request: its trusted proxies and
// its JWT verifier.
type Trust struct {
	Proxies netset.Set
	Tokens  *jwt.Verifier // may be nil
}

// Bind makes req evaluate its conditions on r. If ownKeys is set, req also reads its keys from r,
// and req.Key is used only for limits without a key setting. req.Name must already be set.
func (s *Source) Bind(req *decision.Request, r caller.Request, trust Trust, ownKeys bool) {
	*s = Source{request: r, name: req.Name, keys: s.keys[:0]}
	req.Attributes, req.Client = caller.Subject(&s.request, nil, trust.Tokens), s
	req.Attributes.(netset.Truster).TrustAlso(trust.Proxies)
	if ownKeys {
		req.Source = s
		s.defaultKey = req.Key
		req.Key = ""
	} else if values, _ := s.request.Attribute(forwarded.AttrKeyAddress); len(values) == 1 {
		address, _ := key.ParseAddr(values[0])
		req.SetKeyAddress(address)
	}
}

var specs = limit.NewDerived(func(l *limit.Limit) caller.Spec { return caller.ParseSpec(l.Key) })

// byAddress is the key spec that middleware uses for a limit without a key setting.
var byAddress = key.Parse([]string{"ip"})

// Key implements decision.KeySource.
func (s *Source) Key(l *limit.Limit) (key.Key, error) {
	values := make([]string, 0, key.MaxParts)
	var err error
	switch {
	case l.Key == "" && s.defaultKey != "":
		values = append(values, s.defaultKey)
	case l.Key == "" && s.request.AutoKeys():
		var k key.Key
		if values, err = caller.Extract(byAddress, &s.request, nil, values, &s.keys); err == nil {
			k, err = key.FromValues(byAddress, values, &s.keys)
			values[0] = k.Bucket
		}
	default:
		values, err = caller.Extract(l.KeySpec, &s.request, nil, values, &s.keys)
	}
	var k key.Key
	switch several, ok := errors.AsType[*key.SeveralError](err); {
	case ok:
		if blocked := s.blockedReading(l, several.Values[0]); blocked != nil {
			several.Values = append(several.Values, blocked)
		}
		k, err = key.FromSeveral(l.KeySpec, several.Values)
	case err != nil && l.Name != s.name:
		return key.Key{}, fmt.Errorf("%s: %w", l.Name, err)
	case err != nil:
		return key.Key{}, err
	default:
		if blocked := s.blockedReading(l, values); blocked != nil {
			k, err = key.FromSeveral(l.KeySpec, [][]string{append([]string(nil), values...), blocked})
		} else {
			k, err = key.FromValues(l.KeySpec, values, &s.keys)
		}
	}
	switch {
	case err != nil:
		return key.Key{}, api.Refuse("%s: %v", l.Name, err)
	case k.Bucket == "":
		return key.Key{}, api.Refuse("the key for %s is empty", l.Name)
	}
	return k, nil
}

// ClientAddress implements denials.Client.
func (s *Source) ClientAddress() string {
	values, err := caller.Extract(byAddress, &s.request, nil, make([]string, 0, 1), &s.keys)
	if err != nil {
		return ""
	}
	return values[0]
}

// OwnKeys reports whether a take with both keys=auto and a key of its own reads the keys for these
// limits from the request, as their configs specify. Otherwise its own key counts for all of them.
// Only the middleware of release 270fc67 sends such takes, if the application has chosen no key.
func OwnKeys(limits []*limit.Limit) bool {
	first := ""
	for _, l := range limits {
		if l.Rule != nil || l.HasExtendedKey() || key.HasHost(l.KeySpec) || key.HasClaim(l.KeySpec) {
			return true
		}
		for _, name := range l.Keys {
			if first = cmp.Or(first, name); !strings.EqualFold(name, first) {
				return true
			}
		}
	}
	return false
}

// UnusedKey returns a warning about the first limit whose configured key is a header, the path or
// the method, or "" if there is none. It is for middleware that ignores the configured keys,
// because OwnKeys is false.
func UnusedKey(limits []*limit.Limit) string {
	for _, l := range limits {
		if text := *unusedKeys.Of(l); text != "" {
			return text
		}
	}
	return ""
}

var unusedKeys = limit.NewDerived(func(l *limit.Limit) string {
	for _, p := range key.Parts(l.KeySpec) {
		source := map[key.Source]string{key.Header: "the header " + p.Field, key.Path: "the path", key.Method: "the method"}[p.Source]
		if source != "" {
			return "the config keys the limit " + l.Name + " by " + source + ", but the middleware limits by the client's address"
		}
	}
	return ""
})

// IsSet reports whether a field is "1" in the description of a request that remote middleware has sent.
func IsSet(r *caller.Request, field string) bool {
	values, _ := r.Attribute(field)
	return slices.Contains(values, "1")
}

// keyed asks the client for an idempotency key, without which a take from a spending chain cannot
// be refunded.
var keyed = []string{forwarded.AttrKeyed}

// authorization asks for the header that has the token if no proxy has copied it.
var authorization = []string{api.AttrHeader + "authorization"}

// Needs returns all attributes that the limits read if r lacks any of them, and otherwise nil.
// ownKeys is as in Bind.
func (t Trust) Needs(r *caller.Request, limits []*limit.Limit, ownKeys bool) (all []string) {
	each := func(f func(attributes []string)) {
		for _, l := range limits {
			f(l.Rule.Needs())
			if ownKeys {
				f(specs.Of(l).Needs())
			}
			if l.Rule.ReadsClaims() || ownKeys && key.HasClaim(l.KeySpec) {
				f(t.Tokens.Needs())
				if carrier, _ := t.Tokens.Carrier(); carrier.Header == forwarded.ClientAuthorization {
					f(authorization)
				}
			}
			if l.Then != "" && IsSet(r, forwarded.AttrRefundable) {
				f(keyed)
			}
		}
	}
	complete := true
	each(func(attributes []string) {
		for _, name := range attributes {
			complete = complete && r.Has(name)
		}
	})
	if complete {
		return nil
	}
	each(func(attributes []string) { all = append(all, attributes...) })
	slices.Sort(all)
	return slices.Compact(all)
}

// KeyNeeds returns the attributes by which the limits tell requests apart. ownKeys is as in Bind.
func (t Trust) KeyNeeds(limits []*limit.Limit, ownKeys bool) (all []string) {
	if !ownKeys {
		return nil
	}
	for _, l := range limits {
		if l.Key == "" {
			all = append(all, api.AttrPeer)
		}
		all = append(all, specs.Of(l).Needs()...)
		if key.HasClaim(l.KeySpec) {
			all = append(all, t.Tokens.Needs()...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// ForMiddleware converts an error about a missing or repeated key into a Refusal with status 422,
// and returns other errors unchanged. Middleware rejects a request on 422, whereas it may fail open
// on other errors.
func ForMiddleware(err error) error {
	if err != nil && errors.As(err, new(*decision.KeyError)) {
		return &api.Refusal{Status: http.StatusUnprocessableEntity, Detail: err.Error()}
	}
	return err
}
