package key

import (
	"errors"
	"slices"
	"strings"
)

// Exports show a secret as its hash, and a secret may itself look like one. So operators and billing systems write a hash with HashPrefix.
// Requests that use tokens never do: there, such a text is a secret like any other.

// HashPrefix precedes the explicit form of a hash: the 32 hex digits that responses show, or all 64 of the SHA-256.
const HashPrefix = "sha256:"

var (
	errBadHash = errors.New("invalid hash; expected " + HashPrefix + " followed by 32 or 64 hex digits")

	// ErrAmbiguous is for a write with a value that IsHash, if both readings name a known customer. It does not repeat the value, which may be a secret.
	ErrAmbiguous = errors.New("a value of 32 hex digits may be a key or the hash of one, and the stored data does not tell which; nothing was changed; write " +
		HashPrefix + "HASH, with the hash that exports show or the SHA-256 of the key")
)

// ParseHash returns the hash, as responses show it, that a value has in the explicit form. It is empty for a value without HashPrefix.
func ParseHash(value string) (string, error) {
	digits, explicit := strings.CutPrefix(strings.ToLower(strings.TrimSpace(value)), HashPrefix)
	switch {
	case !explicit:
		return "", nil
	case isDigest(digits):
		return digits[:hashDigits], nil
	case !strings.HasPrefix(strings.ToLower(value), HashPrefix): // behind a space, it has always been accepted as a secret
		return "", nil
	}
	return "", errBadHash
}

// isDigest reports whether a text is a hash as responses show it, or a whole SHA-256.
func isDigest(text string) bool {
	return IsHash(text) || len(text) == 2*hashDigits && IsHash(text[:hashDigits]) && IsHash(text[hashDigits:])
}

// ResemblesHash reports whether a value that is not an explicit hash may be meant as a hash.
func ResemblesHash(value string) bool {
	digits, explicit := strings.CutPrefix(strings.ToLower(strings.TrimSpace(value)), HashPrefix)
	if explicit {
		return !isDigest(digits)
	}
	return isDigest(digits)
}

// FromExplicit is FromValues for values that may be explicit hashes. It also returns the key that results if the values are as responses show them.
func FromExplicit(s Spec, values []string) (given, shown Key, err error) {
	if len(s.parts) == 0 {
		return Key{Bucket: Everyone}, Key{Bucket: Everyone}, nil
	}
	normal, bare := slices.Clone(values), slices.Clone(values)
	for i, value := range values {
		hash, invalid := s.parts[i].explicit(value)
		switch {
		case invalid != nil:
			return given, shown, invalid
		case hash != "":
			normal[i], bare[i] = hash, hash
		default:
			normal[i], invalid = Value(s, i, value, nil)
			if err == nil {
				err = invalid
			}
		}
	}
	return join(normal, nil), fromText(s, string(Append(nil, bare...)), (*Part).fromPath), err
}

// WithoutPrefixes returns a text for FromPath in which explicit hashes are bare.
func WithoutPrefixes(s Spec, text string) (string, error) {
	if secretIndex(s) < 0 || !Fits(s, text) {
		return text, nil
	}
	values := strings.SplitN(text, "|", len(s.parts))
	for i, value := range values {
		hash, err := s.parts[i].explicit(value)
		if err != nil {
			return "", err
		}
		if hash != "" {
			values[i] = hash
		}
	}
	return strings.Join(values, "|"), nil
}

// explicit is ParseHash for a part that is hashed. In any other, HashPrefix has no meaning.
func (p *Part) explicit(value string) (string, error) {
	if !p.Hash {
		return "", nil
	}
	return ParseHash(value)
}
