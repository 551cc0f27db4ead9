package account

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/key"
	"github.com/openclaw/edge/node/internal/ledger"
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

// mayBeHash reports whether a value that is read as a secret could also be a hash. values are those of Values.
func (s *Service) mayBeHash(name, value string, values []string) bool {
	return key.IsHash(value) && !slices.Contains(values, value) && s.isHashed(name)
}

// hasBothReadings reports whether a change names an account that was created under these 32 hex digits before the key was hashed. It applies to
// the customer with that secret and to the one with that hash, so the change need not tell them apart.
func (s *Service) hasBothReadings(c *Change, values []string) bool {
	return s.mayBeHash(c.Key, c.Value, values) && strings.HasSuffix(s.Customers.Account(c.Key, c.Value).Name, "="+string(key.AppendHash(nil, c.Value)))
}

// checkUnambiguous rejects a change for a value that is both the secret of a known customer and the hash of another.
func (s *Service) checkUnambiguous(c *Change, values []string) error {
	if s.mayBeHash(c.Key, c.Value, values) && s.Limiter.KnowsCustomer(c.Key, c.Value) {
		return api.Refuse("%v", key.ErrAmbiguous)
	}
	return nil
}

// erasedValues returns the values that an erasure covers. Bare digits count as both a secret and a hash, as KnowsCustomer does not see all data,
// so they are rejected if they name two known customers.
func (s *Service) erasedValues(name, value string) ([]string, error) {
	values, _, err := s.Values(name, value)
	if err != nil {
		return nil, err
	}
	if !key.IsHash(value) || !s.isHashed(name) {
		return append(values, value), nil
	}
	hash := string(key.AppendHash(nil, value))
	// The two are one customer if they share an account from before the key was hashed.
	if s.Customers.Account(name, value).Name != s.Customers.Account(name, hash).Name {
		err = s.checkUnambiguous(&Change{Key: name, Value: value}, values)
	}
	return append(values, value, hash), err
}

// AssumesSecret reports whether a value that looks like a hash is read as a secret only because neither reading names a known customer. Ask
// before a write, which makes the customer known. As a method, it would be part of the public API.
func AssumesSecret(s *Service, name, value string) bool {
	if !key.ResemblesHash(value) || !s.isHashed(name) {
		return false
	}
	values, _, err := s.Values(name, value)
	return err == nil && !slices.Contains(values, value) && !s.knowsAny(name, values)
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
	if name, _, _ := strings.Cut(customer, "="); !OnlyHashed(s, name) {
		return customer
	}
	return ledger.HashedName(&ledger.Account{Name: customer})
}

// OnlyHashed reports whether a key is hashed, and no limit needs its values. As a method, it would be part of the public API.
func OnlyHashed(s *Service, name string) bool {
	for _, l := range s.Limiter.InForce().All {
		for i, part := range key.Parts(l.KeySpec) {
			if !part.Hash && strings.EqualFold(l.Keys[i], name) {
				return false
			}
		}
	}
	return s.isHashed(name)
}

// isLiteral reports whether counted, one of the Values of a change, only looks like a hash.
func (s *Service) isLiteral(c *Change, counted string) bool {
	return key.IsHash(counted) && strings.Contains(strings.ToLower(c.Value), counted) && !s.isHashed(c.Key)
}
