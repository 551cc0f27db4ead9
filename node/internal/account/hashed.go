package account

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/request/key"
)

// isHashed reports whether at least one limit hashes the values of the named key.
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

// NamedByHash reports whether the value in a customer's name is a hash, as in api_key=HASH.
func (s *Service) NamedByHash(customer string) bool {
	name, value, _ := strings.Cut(customer, "=")
	return key.IsHash(value) && s.isHashed(name)
}

// orHash checks whether a customer's value is already a hash. If so, it returns only that hash.
// Otherwise it returns the parameter counted, which holds the value's normalized forms. A value is
// a hash if it has the prefix sha256:, or if it is a digest that identifies a known customer
// only when read as a hash.
func (s *Service) orHash(name, value string, counted []string) ([]string, error) {
	if !s.isHashed(name) {
		return counted, nil
	}
	digest := key.Digest(value)
	switch hash, err := key.ParseHash(value); {
	case err != nil:
		return nil, api.Refuse("%v", err)
	case hash != "":
		return []string{hash}, nil
	case s.mayBeHash(name, value, counted) && s.Limiter.KnowsCustomer(name, digest) && !s.knowsAny(name, counted):
		return []string{digest}, nil
	}
	return counted, nil
}

// withPrinted adds the customer that a value in the form of key.Printable stands for, unless a
// caller uses that very text. An account under the hash of a value also applies to the value itself.
func (s *Service) withPrinted(name, value string, values []string) []string {
	if raw := key.FromHex(value); raw != value && !s.Limiter.HasBucket(name, value) {
		return append(values, string(key.AppendHash(nil, raw)))
	}
	return values
}

// mayBeHash reports whether a value that is being treated as a secret could also be a hash. values
// is the result of Service.Values.
func (s *Service) mayBeHash(name, value string, values []string) bool {
	digest := key.Digest(value)
	return digest != "" && !slices.Contains(values, digest) && s.isHashed(name)
}

// hasBothReadings reports whether the change's value is 32 hex digits under which an account was
// created before the key was hashed. Such an account applies both to the customer with that secret
// and to the customer with that hash, so the change is not ambiguous.
func (s *Service) hasBothReadings(c *Change, values []string) bool {
	return key.IsHash(c.Value) && s.mayBeHash(c.Key, c.Value, values) && strings.HasSuffix(s.Customers.Account(c.Key, c.Value).Name, "="+string(key.AppendHash(nil, c.Value)))
}

// checkUnambiguous rejects a change for a value that is both the secret of a known customer and the
// hash of another.
func (s *Service) checkUnambiguous(c *Change, values []string) error {
	if s.mayBeHash(c.Key, c.Value, values) && s.Limiter.KnowsCustomer(c.Key, key.Digest(c.Value)) {
		return api.Refuse("%v", key.ErrAmbiguous)
	}
	return nil
}

// erasedValues returns the values that an erasure covers. A value of 32 hex digits without a prefix
// is erased both as a secret and as a hash, because KnowsCustomer does not see all data. Such a
// value is therefore rejected if it identifies two known customers.
func (s *Service) erasedValues(name, value string) ([]string, error) {
	values, _, err := s.Values(name, value)
	if err != nil {
		return nil, err
	}
	if !key.IsHash(value) || !s.isHashed(name) {
		return append(values, value), s.checkUnambiguous(&Change{Key: name, Value: value}, values)
	}
	hash := string(key.AppendHash(nil, value))
	// The secret and the hash are the same customer if they share an account from before the key
	// was hashed.
	if s.Customers.Account(name, value).Name != s.Customers.Account(name, hash).Name {
		err = s.checkUnambiguous(&Change{Key: name, Value: value}, values)
	}
	return append(values, value, hash), err
}

// AssumesSecret reports whether a value that looks like a hash is treated as a secret only because
// neither interpretation matches a known customer. Call it before a write, because the write makes
// the customer known.
func (s *Service) AssumesSecret(name, value string) bool {
	if !key.ResemblesHash(value) || !s.isHashed(name) {
		return false
	}
	values, _, err := s.Values(name, value)
	return err == nil && !slices.Contains(values, value) && !s.knowsAny(name, values)
}

func (s *Service) knowsAny(name string, values []string) bool {
	return slices.ContainsFunc(values, func(value string) bool { return s.Limiter.KnowsCustomer(name, value) })
}

// orphanedValue looks for an account under a key that no limit uses. It returns the value under
// which the account is stored, which is either value itself or the hash that value spells out.
func (s *Service) orphanedValue(name, value string) (string, bool) {
	hash, _ := key.ParseHash(value)
	for _, value := range []string{value, hash} {
		if a := s.Customers.Account(name, value); value != "" && a.Changed() > 0 {
			return value, true
		}
	}
	return "", false
}

// ShownName returns a customer's name for responses and logs. If the account was created before its
// key was hashed, its name contains the secret, which ShownName replaces with the hash.
func (s *Service) ShownName(customer string) string {
	if name, _, _ := strings.Cut(customer, "="); !OnlyHashed(s, name) {
		return customer
	}
	return ledger.HashedName(&ledger.Account{Name: customer})
}

// OnlyHashed reports whether the named key is in use and every limit that uses it hashes its
// values.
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

// isLiteral reports whether a normalized form of c.Value (the parameter counted) looks like a hash,
// but is a plain value of a key that no limit hashes.
func (s *Service) isLiteral(c *Change, counted string) bool {
	return key.IsHash(counted) && strings.Contains(strings.ToLower(c.Value), counted) && !s.isHashed(c.Key)
}
