package model

import (
	"crypto/sha256"
	"encoding/hex"
	"net/netip"
	"slices"
	"strings"
)

// Keys with these names are normalized. All others are plain headers.
const (
	AddressKey = "ip"
	HashedKey  = "apikey"
)

// Keys holds the values of a request's keys by name, as the caller sends them.
type Keys map[string]string

// normalize returns the value under which a key is counted.
func normalize(name, value string) string {
	switch name {
	case HashedKey:
		sum := sha256.Sum256([]byte(value))
		return hex.EncodeToString(sum[:16])
	case AddressKey:
		addr := parseAddress(value)
		if addr.Is6() {
			return netip.PrefixFrom(addr, 64).Masked().String()
		}
		return addr.String()
	}
	return value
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

func (l Limit) exempts(keys Keys) bool {
	return slices.ContainsFunc(l.Exempt, func(network string) bool {
		return netip.MustParsePrefix(network).Contains(parseAddress(keys[AddressKey]))
	})
}
