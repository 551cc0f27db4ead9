// Package key builds the key of a bucket from the values that identify a customer in a request. A
// limit's key setting is parsed once into a [Spec]. Three functions then build keys from it:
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
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
	"unsafe"
)

const (
	// MaxBytes is the maximum length of a bucket's key.
	MaxBytes = 255

	// Everyone is the key of the only bucket of a limit without parts.
	Everyone = "global"

	// NoValue replaces an empty key in front ends that cannot reject a request. It cannot collide
	// with a header value, which never contains a NUL byte.
	NoValue = "\x00"
)

var errEmpty = errors.New("the key is empty; specify one, such as alice")

// Key identifies a customer's bucket of one limit.
type Key struct {
	Bucket string

	// Lossy means that Split cannot recover the parts from Bucket. A decision then cannot rely on
	// the block status that the bucket has cached, and must look up the parts.
	Lossy bool

	n     uint8
	few   [MaxParts]string // an array, so that a Key can stay on the stack
	given [MaxParts]string // see Given
	rare  *rare            // nil for most keys, which keeps a Key cheap to copy
}

// rare holds what few keys have.
type rare struct {
	many   []string // used instead of Key.few if a Go program defines a limit with more than MaxParts parts
	others []Key    // see Others
}

// New returns the key of a bucket with its normalized parts, which it copies.
func New(bucket string, parts []string, lossy bool) Key {
	k := Key{Bucket: bucket, Lossy: lossy}
	k.n = uint8(copy(k.few[:], parts))
	if len(parts) > MaxParts {
		k.rare = &rare{many: append([]string(nil), parts...)}
	}
	return k
}

// WithGiven returns k with the values from which its parts were normalized; see Given.
func WithGiven(s Spec, k Key, values []string) Key {
	for i, value := range values {
		if isReduced(s, i, value, k.Parts()[i]) {
			k.given[i] = value
		}
	}
	return k
}

// OfBucket returns the Key for a bucket key, with the parts that Split recovers from it.
func OfBucket(s Spec, bucket string) Key {
	var room [MaxParts]string
	return New(bucket, Split(len(s.parts), bucket, room[:0]), false)
}

// Parts returns the normalized values, in the order of the Spec. Blocks, plans and exemptions are
// looked up by these values. There may be fewer values than the Spec has parts; see FromPath.
func (k *Key) Parts() []string {
	if k.rare != nil && k.rare.many != nil {
		return k.rare.many
	}
	return k.few[:k.n]
}

// Buffer stores the text of keys, so that building a key does not allocate. The keys are valid
// until the Buffer is truncated. A nil *Buffer allocates ordinary strings instead.
type Buffer []byte

// Keep copies text into the buffer and returns the copy as a string.
func (b *Buffer) Keep(text []byte) string {
	if b == nil {
		return string(text)
	}
	start := len(*b)
	*b = append(*b, text...)
	return unsafe.String(unsafe.SliceData((*b)[start:]), len(text))
}

// keepUnless is like Keep, but if the parameter same equals text, it returns that string and copies
// nothing.
func (b *Buffer) keepUnless(same string, text []byte) string {
	if string(text) == same {
		return same
	}
	return b.Keep(text)
}

// FromValues builds a key from one value per part. It overwrites values with their normalized forms.
//
// The key is empty if its only value normalizes to an empty string, as "Bearer " does. FromValues
// returns a usable key even with an error, for callers that must not reject a request; see Value.
func FromValues(s Spec, values []string, buf *Buffer) (k Key, err error) {
	if len(s.parts) == 0 {
		return Key{Bucket: Everyone}, nil
	}
	var given [MaxParts]string
	for i, value := range values {
		var invalid error
		values[i], invalid = Value(s, i, value, buf)
		if err == nil {
			err = invalid
		}
		if isReduced(s, i, value, values[i]) {
			given[i] = value
		}
	}
	k = join(values, buf)
	k.given = given
	return k, err
}

// join returns the key for normalized parts.
func join(parts []string, buf *Buffer) Key {
	var room [MaxBytes + 1]byte
	text, hashed := appendParts(room[:0], parts)
	return New(buf.keepUnless(parts[0], text), parts, hashed && len(parts) > 1)
}

// Value normalizes a value for the i-th part of a key. If the part expects an IP address and the
// value is not one, Value returns an error together with the unchanged value. If the key also has a
// hashed part, it returns the value's hash instead, because the value may be a secret in the wrong
// position. For an invalid host it returns NoValue and an error.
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
// If text has a different number of parts than the Spec, the whole text becomes the first and only
// part of the key. This keeps Go programs working that join the parts in their own way. Other front
// ends reject such a text beforehand; see Fits.
func FromPath(s Spec, text string) (Key, error) {
	switch {
	case text == "":
		return Key{}, errEmpty
	case len(s.parts) == 0:
		return Key{Bucket: Everyone}, nil
	}
	if k := new(Key); SetVerbatim(k, &s, text) {
		return *k, nil
	}
	if err := checkHosts(s, text); err != nil {
		return Key{}, err
	}
	k := fromText(s, text, (*Part).fromPath)
	if err := Validate(k.Bucket); err != nil {
		return Key{}, err
	}
	return hashInvalid(k), nil // this also keeps callers out of the overflow buckets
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

// Rewrite normalizes text as FromPath does, but does not validate it.
func Rewrite(s Spec, text string) string {
	if len(s.parts) == 0 {
		return Everyone
	}
	return hashInvalid(fromText(s, text, (*Part).fromPath)).Bucket
}

// FromStored returns the key that a stored bucket or reservation belongs to. A key that is already
// normalized stays as it is.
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
		if isReduced(s, i, part, parts[i]) {
			k.given[i] = part
		}
	}
	secret := secretIndex(s)
	switch {
	case len(s.parts) == 1:
		k.Bucket = parts[0]
	case len(parts) < len(s.parts):
		if secret >= 0 { // the secret may be anywhere in the text, so hash all of it
			k.Bucket = normalize(&s.parts[secret], text)
		}
	case changed:
		joined := join(parts, nil)
		k.Bucket, k.Lossy = joined.Bucket, joined.Lossy
	}
	return k
}

// Fits reports whether a text has as many parts as a Spec.
func Fits(s Spec, text string) bool {
	return len(s.parts) < 2 || strings.Count(text, "|") == len(s.parts)-1
}

// IsBucket reports whether text has all its parts and FromPath would return it unchanged. It is a
// fast check that runs on every take, and may return false negatives.
func IsBucket(s *Spec, text string) bool {
	if !s.verbatim || uint(len(text)-1) >= MaxBytes {
		return false
	}
	// For a short key, utf8.ValidString would add a tenth to the time of a take. So look for a
	// non-ASCII byte first, with reads that may overlap.
	var union uint64
	switch n := len(text); {
	case n >= 8:
		for i := 0; i < n-8; i += 8 {
			union |= binary.LittleEndian.Uint64([]byte(text[i : i+8]))
		}
		union |= binary.LittleEndian.Uint64([]byte(text[n-8:]))
	case n >= 4:
		union = uint64(binary.LittleEndian.Uint32([]byte(text)) | binary.LittleEndian.Uint32([]byte(text[n-4:])))
	default:
		union = uint64(text[0] | text[n/2] | text[n-1])
	}
	if union&highBits != 0 && !utf8.ValidString(text) {
		return false
	}
	return len(s.parts) == 1 || strings.Count(text, "|") == len(s.parts)-1
}

const highBits = 0x8080808080808080

// Split appends the n parts of a bucket key to the slice room. Hashed parts remain hashed. If the
// key does not have n parts, Split appends nothing, because it is unknown which part the key
// represents: the first if it came from a Go call, or any part if it came from an Envoy descriptor.
// No plan or erasure therefore applies to such a bucket.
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

// The key of an overflow bucket has OverflowBytes bytes, and starts with OverflowMark, which does
// not occur in UTF-8.
const (
	OverflowMark  = 0xff
	OverflowBytes = 3
)

// IsOverflow reports whether a key is that of an overflow bucket.
func IsOverflow(bucket string) bool { return len(bucket) == OverflowBytes && bucket[0] == OverflowMark }

// SetVerbatim is FromPath for a key of one part that needs no rewriting, and returns false for any
// other. It fills an empty Key in place, because returning one costs more than making it.
func SetVerbatim(k *Key, s *Spec, text string) bool {
	if len(s.parts) != 1 || !IsBucket(s, text) {
		return false
	}
	k.Bucket = text
	k.n, k.few[0] = 1, text
	return true
}
