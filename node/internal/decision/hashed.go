package decision

import (
	"strings"

	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// acceptsHashes reports whether the request may name the customer by the hash of a secret key: see
// key.HashPrefix. Top-ups, resets and plain reads may. A read with a cost may not, because it
// checks whether a take would be allowed.
func (req *Request) acceptsHashes() bool {
	isPlainRead := req.Op == Read && !req.HasCost
	return req.Source == nil && (req.Op == TopUp || req.Op == Reset || isPlainRead)
}

// keyOf returns the customer's key for a limit, in any form that the operation accepts.
func (s *Service) keyOf(req *Request, res *Result, l *limiter.Limit) (k key.Key, err error) {
	if !req.acceptsHashes() {
		return req.keyFor(l)
	}
	if printed, ok := s.printedKey(req, l); ok {
		return printed, nil
	}
	if req.Op != TopUp {
		if s.isShownPath(l, req.Key) {
			return key.OfBucket(l.KeySpec, req.Key), nil
		}
		plain := *req
		plain.Keys = withoutNetwork(l, req.Keys)
		req = &plain
	}
	if req.Key != "" {
		bare := *req
		if bare.Key, err = key.WithoutPrefixes(l.KeySpec, req.Key); err != nil {
			return k, invalid(err)
		}
		if k, err = bare.keyFor(l); err != nil {
			return k, err
		}
		values := strings.SplitN(req.Key, "|", len(l.Keys))
		if k, err = s.pathCustomer(req.Op, l, k, values); err == nil {
			s.noteSecrets(res, l, &k, values)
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

// NamesBucket reports whether a request would act on the given bucket of a limit.
func NamesBucket(s *Service, req *Request, l *limiter.Limit, bucket string) bool {
	k, err := s.keyOf(req, new(Result), l)
	return err == nil && k.Bucket == bucket
}

// noteSecrets sets the flags behind AssumedSecret and UnusedSecret, if a value that looks like a
// hash was read as a secret and hashed into k.
func (s *Service) noteSecrets(res *Result, l *limiter.Limit, k *key.Key, values []string) {
	counted := k.Parts()
	for i, part := range key.Parts(l.KeySpec) {
		if part.Hash && i < min(len(values), len(counted)) && counted[i] != key.Digest(values[i]) && key.ResemblesHash(values[i]) {
			res.unusedSecret = res.unusedSecret || len(s.Bucket(l, k.Bucket).Slots) == 0 && !s.Limiter.HasBucket(l.Keys[i], counted[i])
			res.assumedSecret = res.assumedSecret || !s.hasData(l, k.Bucket) && !s.Limiter.KnowsCustomer(l.Keys[i], counted[i])
		}
	}
}

// UnusedSecret reports whether a value that looks like a hash was read as a secret that no request
// has used yet. The retry of a top-up needs it in place of AssumedSecret, which is false once the
// first attempt has made the customer known.
func (res *Result) UnusedSecret() bool { return res.unusedSecret }

// AssumedSecret reports whether a value that looks like a hash was read as a secret only because it
// matches no known customer either as a hash or as a secret.
func (res *Result) AssumedSecret() bool { return res.assumedSecret }

// UsageKey returns the bucket key for the key values in a usage query. Unlike a Read, it also
// accepts a network in place of an address, as responses show it.
func (s *Service) UsageKey(l *limiter.Limit, args Args) (string, error) {
	if _, shown, err := key.FromExplicit(l.KeySpec, valuesOf(l, args)); err != nil && shown.Bucket != "" {
		return shown.Bucket, nil
	}
	k, err := s.namedCustomer(Read, l, args)
	return k.Bucket, err
}

// namedCustomer returns the key for values that can be read in two ways: raw, as a take gives them,
// or normalized and hashed, as responses show them. It chooses the second reading only if that is
// the only one that matches a known customer. If a bare hash matches in both readings, a top-up is
// rejected as ambiguous.
func (s *Service) namedCustomer(op Op, l *limiter.Limit, args Args) (key.Key, error) {
	values := valuesOf(l, args)
	given, shown, err := key.FromExplicit(l.KeySpec, values)
	if err != nil || given.Bucket == shown.Bucket {
		return given, invalid(err)
	}
	knowsGiven, knowsShown := s.knowsReadings(l, &given, &shown)
	switch {
	case knowsShown && !knowsGiven:
		return shown, nil
	case knowsShown && op == TopUp && hasDigest(l, values):
		return given, invalid(key.ErrAmbiguous)
	}
	return given, nil
}

// pathCustomer is namedCustomer for the values of a path, whose key is k. A path takes 32
// lower-case hex digits as a hash, so those are the secret only if just that matches a customer.
func (s *Service) pathCustomer(op Op, l *limiter.Limit, k key.Key, values []string) (key.Key, error) {
	if len(values) != len(l.Keys) || !hasDigest(l, values) {
		return k, nil
	}
	parts := key.Split(len(l.Keys), strings.Join(values, "|"), nil)
	given, shown, _ := key.FromExplicit(l.KeySpec, parts) // another part may be a network, which only shown accepts
	if len(parts) == 0 || given.Bucket == shown.Bucket {
		return k, nil
	}
	knowsGiven, knowsShown := s.knowsReadings(l, &given, &shown)
	switch {
	case knowsShown && !knowsGiven:
		return shown, nil
	case knowsGiven && !knowsShown:
		return given, nil
	case knowsShown && op == TopUp && k.Bucket != shown.Bucket:
		return k, invalid(key.ErrAmbiguous)
	}
	return k, nil
}

// hasDigest reports whether the value of a hashed part may be a hash without a prefix.
func hasDigest(l *limiter.Limit, values []string) bool {
	for i, part := range key.Parts(l.KeySpec) {
		if part.Hash && key.Digest(values[i]) != "" {
			return true
		}
	}
	return false
}

// knowsReadings reports which of two readings of a key match a known customer. If neither has data
// in l, the customers of the hashed parts in which they differ decide.
func (s *Service) knowsReadings(l *limiter.Limit, given, shown *key.Key) (knowsGiven, knowsShown bool) {
	knowsGiven, knowsShown = s.hasData(l, given.Bucket), s.hasData(l, shown.Bucket)
	if knowsGiven || knowsShown || len(shown.Parts()) != len(l.Keys) {
		return knowsGiven, knowsShown
	}
	for i, part := range key.Parts(l.KeySpec) {
		if part.Hash && given.Parts()[i] != shown.Parts()[i] {
			knowsGiven = knowsGiven || s.Limiter.KnowsCustomer(l.Keys[i], given.Parts()[i])
			knowsShown = knowsShown || s.Limiter.KnowsCustomer(l.Keys[i], shown.Parts()[i])
		}
	}
	return knowsGiven, knowsShown
}

// hasData reports whether a key has been used or topped up in the current or the previous window,
// even if it was reset since, or is locked out.
func (s *Service) hasData(l *limiter.Limit, bucket string) bool {
	b := s.Bucket(l, bucket)
	if len(b.Slots) > 0 || b.Used > 0 || b.ToppedUp > 0 || b.LockedFor > 0 {
		return true
	}
	return l.IsPresent() && l.Previous() != nil && s.hasData(l.Previous(), bucket)
}

func valuesOf(l *limiter.Limit, args Args) []string {
	values := make([]string, len(l.Keys))
	for i, name := range l.Keys {
		values[i] = args.Value(name)
	}
	return values
}
