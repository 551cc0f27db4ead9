// Package key turns what a request says about a customer into the key of a bucket. A limit's key setting is parsed once, into a [Spec], and
// there are three ways from there to a key:
//
//	FromValues  one value for each part, as a request has it: named keys, proxy checks and Envoy
//	FromPath    one text, as a request has it or as responses show it: a URL path, Redis and Go calls
//	FromStored  the key of a stored bucket, which older versions kept as a caller wrote it
//
// Bucket keys are a stored format. If one byte of a key changes, its customer's usage is reset.
//
// The package imports only the standard library, because the clients use it through package api.
package key

import (
	"errors"
	"fmt"
	"strings"
	"unsafe"
)

const (
	// MaxBytes is the maximum length of a bucket's key.
	MaxBytes = 255

	// Everyone is the key of the only bucket of a limit without parts.
	Everyone = "global"

	// NoValue stands for an empty key where a request cannot be rejected. No header can contain it.
	NoValue = "\x00"
)

var errEmpty = errors.New("the key is empty; specify one, such as alice")

// Key identifies a customer's bucket of one limit.
type Key struct {
	Bucket string

	// Lossy means that Split cannot recover the parts from Bucket. The block that a bucket has cached is then not enough for a decision.
	Lossy bool

	n    int
	few  [MaxParts]string // an array, so that a Key can stay on the stack
	many []string         // instead, for a limit that a Go program has given more parts than a config file allows

	others []Key // see Others
}

// New returns the key of a bucket with its normalized parts, which it copies.
func New(bucket string, parts []string, lossy bool) Key {
	k := Key{Bucket: bucket, Lossy: lossy}
	if k.n = copy(k.few[:], parts); k.n < len(parts) {
		k.many = append(k.many, parts...)
	}
	return k
}

// OfBucket returns a key with the parts that Split finds in it.
func OfBucket(s Spec, bucket string) Key {
	var room [MaxParts]string
	return New(bucket, Split(len(s.parts), bucket, room[:0]), false)
}

// Parts returns the normalized values, in the order of the Spec. Blocks, plans and exemptions apply to them. There may be fewer than the Spec
// has: see FromPath.
func (k *Key) Parts() []string {
	if k.many != nil {
		return k.many
	}
	return k.few[:k.n]
}

// Buffer stores the text of keys, so that building them does not allocate. They are valid until it is truncated. With a nil *Buffer, keys
// are ordinary strings.
type Buffer []byte

// Keep returns a copy of text.
func (b *Buffer) Keep(text []byte) string {
	if b == nil {
		return string(text)
	}
	start := len(*b)
	*b = append(*b, text...)
	return unsafe.String(unsafe.SliceData((*b)[start:]), len(text))
}

// keepUnless is Keep, but returns same if it has that text.
func (b *Buffer) keepUnless(same string, text []byte) string {
	if string(text) == same {
		return same
	}
	return b.Keep(text)
}

// FromValues returns the key for one value of each part. It overwrites values.
//
// The key is empty if its only value normalizes to nothing, as "Bearer " does. With an error, FromValues also returns a key, for callers that
// must not reject a request: see Value.
func FromValues(s Spec, values []string, buf *Buffer) (k Key, err error) {
	if len(s.parts) == 0 {
		return Key{Bucket: Everyone}, nil
	}
	for i := range values {
		var invalid error
		values[i], invalid = Value(s, i, values[i], buf)
		if err == nil {
			err = invalid
		}
	}
	return join(values, buf), err
}

// join returns the key for normalized parts.
func join(parts []string, buf *Buffer) Key {
	var room [MaxBytes + 1]byte
	text, hashed := appendParts(room[:0], parts)
	return New(buf.keepUnless(parts[0], text), parts, hashed && len(parts) > 1)
}

// Value normalizes a value for the i-th part of a key. If the part is an address and the value is not, it returns an error together with the
// value itself. If the key has a secret part, that value is hashed, as it may be the secret in the wrong position. An invalid host is NoValue.
func Value(s Spec, i int, value string, buf *Buffer) (string, error) {
	normal, err := s.parts[i].Normalize(value, buf)
	switch {
	case err == nil, s.parts[i].Source == Host:
		return normal, err
	case secretIndex(s) >= 0:
		return hash(value, buf), err
	}
	return value, err
}

// FromPath returns the key for a text that has the parts joined by |.
//
// A text with another number of parts than the Spec is accepted, as a key whose first part is the whole text. Go programs have always been
// able to join the parts in their own way. Other front ends reject such a text first: see Fits.
func FromPath(s Spec, text string) (Key, error) {
	switch {
	case text == "":
		return Key{}, errEmpty
	case len(s.parts) == 0:
		return Key{Bucket: Everyone}, nil
	}
	if err := checkHosts(s, text); err != nil {
		return Key{}, err
	}
	k := fromText(s, text, (*Part).fromPath)
	if err := Validate(k.Bucket); err != nil {
		return Key{}, err
	}
	if IsOverflow(k.Bucket) { // it would drain a bucket that other customers share
		k.Bucket, k.Lossy = hash(k.Bucket, nil), len(s.parts) > 1
	}
	return k, nil
}

// Validate returns an error if a bucket cannot have this key.
func Validate(bucket string) error {
	switch {
	case bucket == "":
		return errEmpty
	case len(bucket) > MaxBytes:
		return fmt.Errorf("the key is too long (%d bytes, maximum %d); hash longer keys", len(bucket), MaxBytes)
	}
	return nil
}

// Rewrite is the normalization of FromPath, without its validation.
func Rewrite(s Spec, text string) string {
	if len(s.parts) == 0 {
		return Everyone
	}
	return fromText(s, text, (*Part).fromPath).Bucket
}

// FromStored returns the key that a stored bucket or reservation belongs to. A key that is already normalized stays as it is.
func FromStored(s Spec, text string) string { return fromText(s, text, (*Part).fromStored).Bucket }

// fromText normalizes each part of a text.
func fromText(s Spec, text string, normalize func(*Part, string) string) Key {
	k := OfBucket(s, text)
	if !Fits(s, text) {
		k = New(text, []string{text}, true)
	}
	if s.verbatim || len(s.parts) == 0 {
		return k
	}
	parts, changed := k.Parts(), false
	for i, part := range parts {
		parts[i] = normalize(&s.parts[i], part)
		changed = changed || parts[i] != part
	}
	switch secret := secretIndex(s); {
	case len(s.parts) == 1:
		k.Bucket = parts[0]
	case len(parts) < len(s.parts):
		if secret >= 0 { // it may be anywhere in the text
			k.Bucket = normalize(&s.parts[secret], text)
		}
	case changed:
		return join(parts, nil)
	}
	return k
}

// Fits reports whether a text has as many parts as a Spec.
func Fits(s Spec, text string) bool {
	return len(s.parts) < 2 || strings.Count(text, "|") == len(s.parts)-1
}

// IsBucket reports whether FromPath would return text as it is, with all parts. It may return false for such a text, but is cheap enough for
// every take.
func IsBucket(s *Spec, text string) bool {
	return s.verbatim && uint(len(text)-1) < MaxBytes && text[0] != OverflowMark && (len(s.parts) == 1 || strings.Count(text, "|") == len(s.parts)-1)
}

// Split appends the n parts of a bucket's key to room. Parts that were hashed stay so. If the key has another number of parts, it appends
// none: the key may be the first part, from a Go call, or any other, from an Envoy descriptor. So no plan or erasure applies to such a bucket.
func Split(n int, bucket string, room []string) []string {
	switch {
	case n == 1:
		return append(room, bucket)
	case strings.Count(bucket, "|") != n-1:
		return room
	}
	for part := range strings.SplitSeq(bucket, "|") {
		if strings.Contains(part, "%") {
			part = unescape.Replace(part)
		}
		room = append(room, part)
	}
	return room
}

// The key of an overflow bucket has OverflowBytes bytes, and starts with OverflowMark, which does not occur in UTF-8.
const (
	OverflowMark  = 0xff
	OverflowBytes = 3
)

// IsOverflow reports whether a key is that of an overflow bucket.
func IsOverflow(bucket string) bool { return len(bucket) == OverflowBytes && bucket[0] == OverflowMark }
