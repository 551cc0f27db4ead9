package crdt

import (
	"net/url"
	"slices"
	"strings"
)

// hasIdentityKey reports whether a part of the key is a claim or an IPv4 network.
func (d *Definition) hasIdentityKey() bool {
	_, places := d.KeyNames()
	return slices.ContainsFunc(places, func(place string) bool {
		return strings.HasPrefix(place, "claim=") || strings.HasPrefix(place, "ip=") && strings.Contains(place, "/")
	})
}

// claimKeyName returns the default name of a key part that comes from a claim, which is the
// unescaped claim name. A name that contains "=" stays escaped, because callers could not write it
// as NAME=VALUE.
func claimKeyName(escaped string) string {
	name, err := url.PathUnescape(escaped)
	if err != nil || strings.Contains(name, "=") {
		return escaped
	}
	return name
}
