package key

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Exports show a secret as its hash, but a secret may itself look like a hash. To avoid the
// ambiguity, operators and billing systems write a hash with HashPrefix. The prefix has no meaning
// in requests that consume tokens, which treat such a value as an ordinary secret.

// HashPrefix precedes the explicit form of a hash: the 32 hex digits that responses show, or all 64
// of the SHA-256.
const HashPrefix = "sha256:"

var (
	errBadHash = errors.New("invalid hash; expected " + HashPrefix + " followed by 32 or 64 hex digits")

	// ErrAmbiguous rejects a write whose value is both the secret of one known customer and the
	// hash of another. The message does not include the value, which may be a secret.
	ErrAmbiguous = errors.New("the hex digits may be a key or the hash of one, and the stored data does not tell which; nothing was changed; write " +
		HashPrefix + "HASH, with the hash that exports show or the SHA-256 of the key")
)

// ParseHash parses a value that starts with HashPrefix, and returns the 32-digit hash that
// responses show. It returns "" for a value without the prefix.
func ParseHash(value string) (string, error) {
	digits, explicit := strings.CutPrefix(strings.ToLower(strings.TrimSpace(value)), HashPrefix)
	switch {
	case !explicit:
		return "", nil
	case isDigest(digits):
		return digits[:hashDigits], nil
	case !strings.HasPrefix(strings.ToLower(value), HashPrefix): // with leading white space, such a value has always been accepted as a secret
		return "", nil
	}
	return "", errBadHash
}

// isDigest reports whether a text is a hash as responses show it, or a whole SHA-256.
func isDigest(text string) bool {
	return IsHash(text) || len(text) == 2*hashDigits && IsHash(text[:hashDigits]) && IsHash(text[hashDigits:])
}

// pasted matches a SHA-256 or its first half as tools print it, such as sha256sum.
var pasted = regexp.MustCompile(`^(?:sha-?256[-=: ] ?|0x|\\x)?([0-9a-f]{32})(?:[0-9a-f]{32})?(?: +\*?-)?$`)

// Digest returns the hash that a value without HashPrefix may be meant as, or "". Only the stored
// data can tell whether it is, because the value may also be a secret.
func Digest(value string) string {
	if IsHash(value) {
		return value
	}
	if explicit, _ := ParseHash(value); explicit != "" || len(value) < hashDigits {
		return ""
	}
	if m := pasted.FindStringSubmatch(strings.ToLower(strings.TrimSpace(value))); m != nil {
		return m[1]
	}
	return ""
}

// ResemblesHash reports whether a value is not a valid explicit hash but may be intended as a hash:
// either it has a Digest, or it has HashPrefix without a valid digest.
func ResemblesHash(value string) bool {
	digits, explicit := strings.CutPrefix(strings.ToLower(strings.TrimSpace(value)), HashPrefix)
	return explicit && !isDigest(digits) || Digest(value) != ""
}

// FromExplicit is like FromValues, but also accepts hashes with HashPrefix. The second result,
// shown, is the key under the assumption that the values were copied from a response or are
// digests, and so may be normalized already.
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
			if s.parts[i].Hash {
				bare[i] = cmp.Or(Digest(value), value)
			}
		}
	}
	return WithGiven(s, join(normal, nil), values), fromText(s, string(Append(nil, bare...)), (*Part).fromPath), err
}

// WithoutPrefixes removes HashPrefix from the hashed parts of text, so that the result can be
// passed to FromPath.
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

// explicit calls ParseHash if the part is hashed. For other parts it returns "", because HashPrefix
// has no meaning there.
func (p *Part) explicit(value string) (string, error) {
	if !p.Hash {
		return "", nil
	}
	return ParseHash(value)
}
