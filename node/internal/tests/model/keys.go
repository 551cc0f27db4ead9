package model

import (
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// Keys with these names are normalized. All others are counted as they are.
const (
	AddressKey     = "ip"
	HashedKey      = "apikey"
	LowerKey       = "user"
	LowerHashedKey = "email"
	HostKey        = "tenant"
)

// Keys holds the values of a request's keys by name, as the caller sends them.
type Keys map[string]string

// normalize returns the value under which a key is counted.
func normalize(name, value string) string {
	switch name {
	case LowerKey:
		return strings.ToLower(value)
	case LowerHashedKey:
		return normalize(HashedKey, strings.ToLower(value))
	case HostKey:
		host, _, _ := strings.Cut(strings.ToLower(value), ":")
		if strings.ContainsAny(host, "@|") || isNetwork(value) {
			return ""
		}
		return strings.TrimSuffix(host, ".")
	case HashedKey:
		sum := sha256.Sum256([]byte(value))
		return hex.EncodeToString(sum[:16])
	case AddressKey:
		if isNetwork(value) {
			return value
		}
		addr := parseAddress(value)
		if addr.Is6() {
			return netip.PrefixFrom(addr, 64).Masked().String()
		}
		return addr.String()
	}
	return value
}

func isNetwork(value string) bool { return strings.Contains(value, "/") }

// parseNetwork treats an address as a network of one.
func parseNetwork(value string) netip.Prefix {
	if isNetwork(value) {
		return netip.MustParsePrefix(value)
	}
	addr := parseAddress(value)
	return netip.PrefixFrom(addr, addr.BitLen())
}

func parseAddress(value string) netip.Addr {
	if withPort, err := netip.ParseAddrPort(value); err == nil {
		return withPort.Addr().Unmap()
	}
	return netip.MustParseAddr(value).Unmap()
}

// hasKeys reports whether keys has a value for every part of the limit's key.
func (l Limit) hasKeys(keys Keys) bool {
	return !slices.ContainsFunc(l.Key, func(name string) bool { return keys[name] == "" })
}

// bucketKey returns the normalized key, as responses show it.
func (l Limit) bucketKey(keys Keys) string {
	if len(l.Key) == 0 {
		return "global"
	}
	var parts []string
	for _, name := range l.Key {
		parts = append(parts, normalize(name, keys[name]))
	}
	return strings.Join(parts, "|")
}

// isKeyOf reports whether a customer is a part of a bucket's key.
func (l Limit) isKeyOf(key string, c Customer) bool {
	i, parts := slices.Index(l.Key, c.Name), strings.Split(key, "|")
	return i >= 0 && len(parts) == len(l.Key) && parts[i] == normalize(c.Name, c.Value)
}

// keysFor returns request keys that lead to a bucket under the limit's current key setting. The
// bucket was filled under an earlier key setting, by a request whose keys are in the parameter
// known. ok is false if no request can reach the bucket.
func (l Limit) keysFor(key string, known Keys) (keys Keys, ok bool) {
	keys, parts := maps.Clone(known), strings.Split(key, "|")
	for i, name := range l.Key {
		if len(parts) != len(l.Key) {
			return nil, false
		}
		if name != AddressKey && (keys[name] == "" || normalize(name, keys[name]) != parts[i]) {
			keys[name] = parts[i]
		}
	}
	return keys, l.hasKeys(keys) && l.bucketKey(keys) == key && !slices.Contains(parts, "")
}

// rekey returns the form that a bucket's key has under the limit's current key setting, and the
// keys of a request for it. A hash stays as it is. A key with another number of parts counts as one
// value, which a composite key only hashes.
func (l Limit) rekey(key string, known Keys) (string, Keys) {
	names, parts := l.Key, strings.Split(key, "|")
	if len(parts) != len(names) {
		parts = []string{key}
	}
	if len(parts) < len(names) {
		isClear := func(name string) bool { return name != HashedKey && name != LowerHashedKey }
		names = slices.DeleteFunc(slices.Clone(names), isClear)
	}
	keys := maps.Clone(known)
	for i, name := range names[:min(len(names), len(parts))] {
		if name != AddressKey && !hashForm.MatchString(parts[i]) {
			keys[name] = parts[i]
			parts[i] = normalize(name, parts[i])
		}
	}
	return strings.Join(parts, "|"), keys
}

var hashForm = regexp.MustCompile(`^[0-9a-f]{32}$`)

func (l Limit) exempts(keys Keys) bool {
	return slices.ContainsFunc(l.Exempt, func(network string) bool {
		return parseNetwork(network).Contains(parseAddress(keys[AddressKey]))
	})
}
