package account

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/key"
)

// isHashed reports whether a limit keeps only the hashes of a key's values.
func (s *Service) isHashed(name string) bool {
	for _, l := range s.Limiter.InForce().All {
		for i, part := range key.Parts(l.KeySpec) {
			if part.Hash && strings.EqualFold(l.Keys[i], name) {
				return true
			}
		}
	}
	return false
}

// NamedByHash reports whether a customer's name, as in api_key=HASH, has a hash as its value. As a method, it would be part of the public API.
func NamedByHash(s *Service, customer string) bool {
	name, value, _ := strings.Cut(customer, "=")
	return key.IsHash(value) && s.isHashed(name)
}

// orHash returns counted, which is what limits count a value as, unless the value is a hash already: in the explicit form, or bare if the
// cluster knows only that customer.
func (s *Service) orHash(name, value string, counted []string) ([]string, error) {
	if !s.isHashed(name) {
		return counted, nil
	}
	switch hash, err := key.ParseHash(value); {
	case err != nil:
		return nil, api.Refuse("%v", err)
	case hash != "":
		return []string{hash}, nil
	case key.IsHash(value) && !slices.Contains(counted, value) && s.Limiter.KnowsCustomer(name, value) && !s.knowsAny(name, counted):
		return []string{value}, nil
	}
	return counted, nil
}

// checkUnambiguous rejects a change for a value that may be a key or a hash. values are those of Values. A change that only removes is
// harmless if neither customer is known.
func (s *Service) checkUnambiguous(c *Change, values []string, sets bool) error {
	if !key.IsHash(c.Value) || slices.Contains(values, c.Value) || !s.isHashed(c.Key) {
		return nil
	}
	if s.Limiter.KnowsCustomer(c.Key, c.Value) || sets && !s.knowsAny(c.Key, values) {
		return api.Refuse("%v", key.ErrAmbiguous)
	}
	return nil
}

func (s *Service) knowsAny(name string, values []string) bool {
	return slices.ContainsFunc(values, func(value string) bool { return s.Limiter.KnowsCustomer(name, value) })
}

// orphanedValue returns the value under which a customer of a key that no limit has may have an account.
func (s *Service) orphanedValue(name, value string) (string, bool) {
	hash, _ := key.ParseHash(value)
	for _, value := range []string{value, hash} {
		if a := s.Customers.Account(name, value); value != "" && a.Changed() > 0 {
			return value, true
		}
	}
	return "", false
}

// ShownName returns a customer's name as responses and logs show it. An account from before its key was hashed has the secret in its name,
// which becomes the hash. As a method, it would be part of the public API.
func ShownName(s *Service, customer string) string {
	name, value, _ := strings.Cut(customer, "=")
	if key.IsHash(value) || !s.isHashed(name) {
		return customer
	}
	for _, l := range s.Limiter.InForce().All {
		for i, part := range key.Parts(l.KeySpec) {
			if !part.Hash && strings.EqualFold(l.Keys[i], name) {
				return customer // this limit needs the value itself
			}
		}
	}
	return name + "=" + string(key.AppendHash(nil, value))
}
