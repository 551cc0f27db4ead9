package decision

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// keyFor returns the customer's key for a limit.
func (req *Request) keyFor(l *limiter.Limit) (k key.Key, err error) {
	switch {
	case req.Source != nil:
		k, err = req.Source.Key(l)
		return k, req.keyError(err)
	case req.Key == "":
		k, err = req.namedKey(l)
		return k, req.keyError(err)
	case l.Shadow && !req.keyIsFor(l):
		return k, req.needs(appendKeyNames(nil, req.Set.Named(req.Name)))
	case !req.AnyParts && !key.Fits(l.KeySpec, req.Key):
		return k, req.needs(l.Keys)
	}
	text := req.Key
	if req.keyAddress != "" && key.HasLongPrefix(l.KeySpec) {
		text = req.keyAddress
	}
	k, err = key.FromPath(l.KeySpec, text)
	return k, req.keyError(invalid(err))
}

// SetKeyAddress makes the limits with an ipv6_prefix above 64 count an address instead of req.Key.
// It does nothing unless req.Key is the /64 of that address.
func (req *Request) SetKeyAddress(address netip.Addr) {
	var room [64]byte
	if address.Is6() && string(key.AppendNet(room[:0], address, key.DefaultPrefix)) == req.Key {
		req.keyAddress = address.String()
	}
}

// bucketFor is like keyFor, but returns only the bucket key, which is all that the fast path needs.
// If lossy is true, the decision also needs the key's parts, its other values or the request's
// address, so the fast path cannot be used.
func (req *Request) bucketFor(l *limiter.Limit) (bucket string, lossy bool, err error) {
	if req.Source == nil && key.IsBucket(&l.KeySpec, req.Key) {
		return req.Key, false, nil
	}
	k, err := req.keyFor(l)
	return k.Bucket, k.Lossy || key.Others(&k) != nil || l.AddressBlock(&k).Blocked != "", err
}

func (req *Request) namedKey(l *limiter.Limit) (key.Key, error) {
	values := make([]string, 0, key.MaxParts)
	for _, name := range l.Keys {
		value := req.Keys.Value(name)
		if value == "" {
			return key.Key{}, req.lacks(name, l.Keys)
		}
		values = append(values, value)
	}
	k, err := key.FromValues(l.KeySpec, values, nil)
	return k, invalid(err)
}

// invalid turns an error of package key into a bad request.
func invalid(err error) error {
	if err != nil {
		return api.Refuse("%v", err)
	}
	return nil
}

// checkNames rejects keys and amounts that none of the limits has, and a single key where the
// enforced limits need different ones.
func (req *Request) checkNames(limits []*limiter.Limit) error {
	for _, a := range req.Amounts {
		if !slices.ContainsFunc(limits, func(l *limiter.Limit) bool { return strings.EqualFold(l.Amount, a.Name) }) || a.Name == "" {
			return api.WithCode(api.CodeUnknownName, api.Refuse("%.64s: no limit of %s counts this unit; omit it", a.Name, req.Name))
		}
	}
	if req.HasSize && !req.Clamp && !slices.ContainsFunc(limits, (*limiter.Limit).Sized) {
		return api.Refuse("%s has a fixed capacity and refill rate; omit capacity and refill_rate, or set sized_by: caller in its config", req.Name)
	}
	if req.Source != nil || req.Key != "" && len(limits) == 1 && req.Keys == nil {
		return nil
	}
	var room [8]string
	var limitRoom [8]*limiter.Limit
	names := appendKeyNames(room[:0], limits)
	needy := enforced(limits, limitRoom[:0]) // the limits whose keys are required
	if req.skipsBans(limits) && slices.ContainsFunc(needy, isBan) {
		needy = slices.DeleteFunc(slices.Clone(needy), isBan)
	}
	needed := names
	if len(needy) < len(limits) {
		var room [8]string
		needed = appendKeyNames(room[:0], needy)
	}
	switch {
	case req.Key != "" && req.Keys != nil:
		return api.Refuse("key and keys are mutually exclusive; send only one of them")
	case req.Key != "" && len(needed) > 1 && len(needy) > 1:
		return req.needs(names)
	case req.Key != "":
		return nil
	}
	if err := req.Keys.Only("key", names); err != nil {
		return err
	}
	// Some limits may be skipped, so leave it to namedKey to report the missing keys of those that
	// apply.
	if req.maySelect(limits) {
		return nil
	}
	for _, name := range needed {
		if req.Keys.Value(name) == "" {
			return req.lacks(name, names)
		}
	}
	return nil
}

// appendKeyNames appends the names of the limits' keys, each once.
func appendKeyNames(names []string, limits []*limiter.Limit) []string {
	for _, l := range limits {
		names = appendNew(names, l.Keys...)
	}
	return names
}

func (req *Request) needs(keys []string) error {
	return api.Refuse("%s is keyed by %s; write %s", req.Name, strings.Join(keys, ", "), req.example(keys))
}

func (req *Request) lacks(key string, keys []string) error {
	return api.Refuse("the key %s is missing (%s is keyed by %s); write %s", key, req.Name, strings.Join(keys, ", "), req.example(keys))
}

func (req *Request) example(keys []string) string {
	if req.Example == nil {
		return "each key in Request.Keys, or pass the key of a single limit, with its parts joined by |"
	}
	return req.Example(req.Op, req.Name, slices.Clone(keys)) // a copy, so that the caller's list can stay on its stack
}

// HasAddressBlock reports whether the request's IP address is blocked although its bucket as a
// whole is not. That can happen if the limit counts a whole network in one bucket.
func (req *Request) HasAddressBlock(l *limiter.Limit) bool {
	k, err := req.keyFor(l)
	if err != nil && req.Keys != nil { // reads also accept a network in place of an address
		_, k, _ = key.FromExplicit(l.KeySpec, valuesOf(l, req.Keys))
	}
	return l.AddressBlock(&k).Blocked != ""
}
