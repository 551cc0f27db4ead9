package caller

import (
	"encoding/hex"
	"net/url"
	"slices"
	"strings"
)

// description is a parsed value of api.HeaderRequest. It is equivalent to url.Values, but stores
// ordinary input in reusable slices instead of a map.
type description struct {
	names, values []string   // one element per pair; pairs with the same name are adjacent
	unusual       url.Values // if not nil, replaces names and values; set for input that parseOrdinary rejects
}

// maxPairs is the largest number of pairs that is searched linearly. A longer description is stored
// in a map.
const maxPairs = 24

// parse replaces the contents of d with the pairs in text. It accepts the same input as url.ParseQuery.
func (d *description) parse(text string) (err error) {
	d.names = d.names[:0]
	d.values = d.values[:0]
	d.unusual = nil
	if !d.parseOrdinary(text) {
		d.unusual, err = url.ParseQuery(text)
	}
	return err
}

// parseOrdinary parses text in one pass, with one allocation for all decoded values. It returns
// false if text needs url.ParseQuery instead.
func (d *description) parseOrdinary(text string) bool {
	var decoded strings.Builder
	for text != "" {
		end := 0
		equals := -1
		escaped := false
		for ; end < len(text) && text[end] != '&'; end++ {
			switch c := text[end]; {
			case c > '=':
			case c == '=' && equals < 0:
				equals = end
			case c == '%' || c == '+':
				escaped = true
				if equals < 0 {
					return false
				}
			case c == ';':
				return false
			}
		}
		if equals < 0 {
			return false
		}
		name, value := text[:equals], text[equals+1:end]
		if escaped {
			start := decoded.Len()
			decoded.Grow(len(text) - equals)
			if !writeDecoded(&decoded, value) {
				return false
			}
			value = decoded.String()[start:]
		}
		if n := len(d.names); n == maxPairs || slices.Contains(d.names, name) && d.names[n-1] != name {
			return false
		}
		d.names = append(d.names, name)
		d.values = append(d.values, value)
		text = text[min(end+1, len(text)):]
	}
	return true
}

// writeDecoded writes a form-encoded value, and reports whether it is valid.
func writeDecoded(b *strings.Builder, value string) bool {
	start := 0
	for i := 0; i < len(value); i++ {
		if value[i] != '%' && value[i] != '+' {
			continue
		}
		b.WriteString(value[start:i])
		c := [1]byte{' '}
		if value[i] == '%' {
			if i += 2; i >= len(value) {
				return false
			}
			if _, err := hex.Decode(c[:], []byte{value[i-1], value[i]}); err != nil {
				return false
			}
		}
		b.WriteByte(c[0])
		start = i + 1
	}
	b.WriteString(value[start:])
	return true
}

// all returns the values of an attribute, or nil if it is missing.
func (d *description) all(name string) []string {
	if d.unusual != nil {
		return d.unusual[name]
	}
	start := slices.Index(d.names, name)
	if start < 0 {
		return nil
	}
	end := start + 1
	for end < len(d.names) && d.names[end] == name {
		end++
	}
	return d.values[start:end:end]
}

// first returns the first value of an attribute, or "".
func (d *description) first(name string) string {
	if values := d.all(name); values != nil {
		return values[0]
	}
	return ""
}
