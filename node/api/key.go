// Package api has what nodes and their clients must agree on: keys, headers and bodies. It imports only the standard library and the key
// format, so a client does not link a node.
package api

import (
	"net/netip"

	"github.com/openclaw/edge/node/internal/request/key"
)

// MaxKey is how many bytes the key of a bucket has at most.
const MaxKey = 255

// AppendKey appends the key of the bucket for what a limit counts by: one value, or several such as
// address and path. The values must be normalized already: see Counted.
//
//	alice            one value stands as it is: /v1/take/per-user/alice names the same bucket
//	10.0.0.7|/v1/a   several are joined by |. Within them, | is %7C and % is %25
//	9f86d081884c7d…  what is no UTF-8, longer than a key may be, or . or .. (which get lost in a URL) is hashed,
//	                 each value by itself
//
// So no value is refused: by sending a strange one nobody gets around a limit, or an error out of a proxy
// that lets requests pass on errors. testdata/keys.json has examples, for callers in other languages.
func AppendKey[T string | []byte](b []byte, values ...T) []byte { return key.Append(b, values...) }

// AppendHash appends 32 hex digits, as `printf %s VALUE | sha256sum | cut -c-32` prints. It has no secret, so
// that every node and its operator come to the same: somebody who reads buckets can try guesses, but an API
// key is not guessed.
func AppendHash[T string | []byte](b []byte, value T) []byte { return key.AppendHash(b, value) }

// Subscriber is how many bits of an IPv6 address tell one subscriber from another, at least: each has 2⁶⁴
// addresses. Many have a /56 or a /48, and so 256 or 65,536 keys: a limit's ipv6_prefix mends that.
const Subscriber = key.DefaultPrefix

// AppendNet appends the key of an address: IPv4 as it is, of IPv6 the first bits.
func AppendNet(b []byte, a netip.Addr, bits int) []byte { return key.AppendNet(b, a, bits) }

// Credentials is a header's value; of Authorization without its scheme: a client may write Bearer in any case.
func Credentials(header, value string) string { return key.Credentials(header, value) }

// MaxSegments is how many segments of a path a key has at most.
const MaxSegments = key.MaxSegments

// AppendPath appends the first n segments of a request's target, so that one resource has one
// key however it is spelt: decoded, without query, empty segments, "." and "..".
func AppendPath(b []byte, uri string, n int) []byte { return key.AppendPath(b, uri, n) }

// Values returns the n values that AppendKey has joined, or nil if there is another number of them. Values that were hashed stay so.
func Values(joined string, n int) []string {
	if parts := key.Split(n, joined, nil); len(parts) == n {
		return parts
	}
	return nil
}
