package key

import (
	"encoding/hex"
	"slices"
	"strings"
	"unicode/utf8"
)

// JSON and CSV cannot hold bytes that are not UTF-8, so no new bucket has them in its key. Stored
// buckets may. Those are listed with each such part as hexPrefix and its bytes in hex, and
// operators name them in the same way.

const hexPrefix = "hex:"

// hashInvalid replaces the parts of a key that are not UTF-8 with their hashes. The other parts stay
// readable, so that an export still shows whom to bill.
func hashInvalid(k Key) Key {
	if utf8.ValidString(k.Bucket) {
		return k
	}
	parts := slices.Clone(k.Parts())
	for i, part := range parts {
		if !utf8.ValidString(part) {
			parts[i] = hash(part, nil)
		}
	}
	hashed := join(parts, nil)
	hashed.Lossy = hashed.Lossy || k.Lossy
	hashed.given = k.given
	return hashed
}

// Printable returns a bucket's key as valid UTF-8. FromPrintable reverses it.
func Printable(s Spec, bucket string) string {
	if utf8.ValidString(bucket) {
		return bucket
	}
	return mapParts(s, bucket, func(part string) string {
		if utf8.ValidString(part) {
			return part
		}
		return hexPrefix + hex.EncodeToString([]byte(part))
	})
}

// FromPrintable returns the key for which Printable returns text.
func FromPrintable(s Spec, text string) string {
	if !strings.Contains(text, hexPrefix) {
		return text
	}
	return mapParts(s, text, FromHex)
}

// FromHex is FromPrintable for a single value.
func FromHex(value string) string {
	digits, found := strings.CutPrefix(value, hexPrefix)
	raw, err := hex.DecodeString(digits)
	if !found || err != nil || utf8.Valid(raw) {
		return value
	}
	return string(raw)
}

// mapParts converts each part of a key's text, without unescaping it.
func mapParts(s Spec, text string, convert func(string) string) string {
	if len(s.parts) < 2 {
		return convert(text)
	}
	parts := strings.Split(text, "|")
	for i, part := range parts {
		parts[i] = convert(part)
	}
	return strings.Join(parts, "|")
}
