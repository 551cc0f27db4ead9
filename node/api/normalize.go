package api

import (
	"net/netip"

	"github.com/openclaw/edge/node/internal/request/key"
)

// NoValue is the key that is used when a request's key is empty and the request has to be counted
// anyway, instead of being rejected as invalid. Such requests share one bucket. It is a NUL byte,
// which HTTP headers cannot contain, so it never equals a key that was read from a header.
const NoValue = key.NoValue

// ParseAddr reads an IP address, with or without brackets and a port. It unmaps an IPv4-mapped
// address and drops the zone.
func ParseAddr(text string) (netip.Addr, bool) { return key.ParseAddr(text) }
