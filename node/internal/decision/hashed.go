package decision

import (
	"strings"

	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/limiter"
)

// acceptsHashes reports whether the customer may be named by a hash: see key.HashPrefix. A read with a cost is a check.
func (req *Request) acceptsHashes() bool {
	return req.Source == nil && (req.Op == TopUp || req.Op == Reset || req.Op == Read && !req.HasCost)
}

// keyOf returns the customer's key for a limit, in any form that the operation accepts.
func (s *Service) keyOf(req *Request, res *Result, l *limiter.Limit) (k key.Key, err error) {
	if !req.acceptsHashes() {
		return req.keyFor(l)
	}
	if req.Key != "" {
		bare := *req
		if bare.Key, err = key.WithoutPrefixes(l.KeySpec, req.Key); err != nil {
			return k, invalid(err)
		}
		if k, err = bare.keyFor(l); err == nil {
			s.noteSecrets(res, l, &k, strings.SplitN(req.Key, "|", len(l.Keys)))
		}
		return k, err
	}
	if k, err = req.keyFor(l); err != nil { // a value is missing or invalid
		return k, err
	}
	if k, err = s.namedCustomer(req.Op, l, req.Keys); err == nil {
		s.noteSecrets(res, l, &k, valuesOf(l, req.Keys))
	}
	return k, err
}

// noteSecrets records in res if k has the hash of a value that resembles a hash itself.
func (s *Service) noteSecrets(res *Result, l *limiter.Limit, k *key.Key, values []string) {
	counted := k.Parts()
	for i, part := range key.Parts(l.KeySpec) {
		if part.Hash && i < min(len(values), len(counted)) && counted[i] != values[i] && key.ResemblesHash(values[i]) {
			res.unusedSecret = res.unusedSecret || len(s.Bucket(l, k.Bucket).Slots) == 0 && !s.Limiter.HasBucket(l.Keys[i], counted[i])
			res.assumedSecret = res.assumedSecret || !s.hasData(l, k.Bucket) && !s.Limiter.KnowsCustomer(l.Keys[i], counted[i])
		}
	}
}

// UnusedSecret is AssumedSecret for the retry of a top-up, whose first attempt has made the customer known. It holds until the secret is used.
func UnusedSecret(res *Result) bool { return res.unusedSecret }

// AssumedSecret reports whether a value that looks like a hash was read as a secret only because neither reading names a known customer. As a
// method, it would be part of the public API.
func AssumedSecret(res *Result) bool { return res.assumedSecret }

// UsageKey returns the key of the bucket that a query for these values shows. Unlike a Read, it accepts the network that an address counts as.
func (s *Service) UsageKey(l *limiter.Limit, args Args) (string, error) {
	if _, shown, err := key.FromExplicit(l.KeySpec, valuesOf(l, args)); err != nil && shown.Bucket != "" {
		return shown.Bucket, nil
	}
	k, err := s.namedCustomer(Read, l, args)
	return k.Bucket, err
}

// namedCustomer returns the key for values that are as a request has them, or as responses show them. They count as shown if the cluster knows only
// that customer. A top-up is rejected if it knows both.
func (s *Service) namedCustomer(op Op, l *limiter.Limit, args Args) (key.Key, error) {
	values := valuesOf(l, args)
	given, shown, err := key.FromExplicit(l.KeySpec, values)
	if err != nil || given.Bucket == shown.Bucket {
		return given, invalid(err)
	}
	knowsGiven, knowsShown, hasBare := s.hasData(l, given.Bucket), s.hasData(l, shown.Bucket), false
	byBucket := knowsGiven || knowsShown
	for i, part := range key.Parts(l.KeySpec) {
		if part.Hash && key.IsHash(values[i]) {
			hasBare = true
			knowsGiven = knowsGiven || !byBucket && s.Limiter.KnowsCustomer(l.Keys[i], given.Parts()[i])
			knowsShown = knowsShown || !byBucket && s.Limiter.KnowsCustomer(l.Keys[i], values[i])
		}
	}
	switch {
	case knowsShown && !knowsGiven:
		return shown, nil
	case hasBare && knowsShown && op == TopUp:
		return given, invalid(key.ErrAmbiguous)
	}
	return given, nil
}

// hasData reports whether a key has been used or topped up in the current or the previous window, even if it was reset since.
func (s *Service) hasData(l *limiter.Limit, bucket string) bool {
	b := s.Bucket(l, bucket)
	return len(b.Slots) > 0 || b.Used > 0 || b.ToppedUp > 0 || l.IsPresent() && l.Previous() != nil && s.hasData(l.Previous(), bucket)
}

func valuesOf(l *limiter.Limit, args Args) []string {
	values := make([]string, len(l.Keys))
	for i, name := range l.Keys {
		values[i] = args.Value(name)
	}
	return values
}
