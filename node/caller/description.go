package caller

import (
	"net/url"
	"slices"
	"strings"
)

// description is a parsed value of api.HeaderRequest. It reads like url.Values, but an ordinary one needs no map, and reuses its memory.
type description struct {
	names, values []string   // of each pair; those with the same name are adjacent
	unusual       url.Values // used instead if it is not nil
}

// maxPairs is how many pairs are searched one by one.
const maxPairs = 24

// parse replaces d. It accepts what url.ParseQuery accepts.
func (d *description) parse(text string) (err error) {
	d.names, d.values, d.unusual = d.names[:0], d.values[:0], nil
	if !d.parseOrdinary(text) {
		d.unusual, err = url.ParseQuery(text)
	}
	return err
}

func (d *description) parseOrdinary(text string) bool {
	if strings.Contains(text, ";") {
		return false
	}
	for text != "" {
		var pair string
		if pair, text, _ = strings.Cut(text, "&"); pair == "" {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		if isEscaped(pair) {
			var nameErr, err error
			if isEscaped(name) {
				name, nameErr = url.QueryUnescape(name)
			}
			if value, err = url.QueryUnescape(value); err != nil || nameErr != nil {
				return false
			}
		}
		if n := len(d.names); n == maxPairs || slices.Contains(d.names, name) && d.names[n-1] != name {
			return false
		}
		d.names, d.values = append(d.names, name), append(d.values, value)
	}
	return true
}

func isEscaped(text string) bool { return strings.Contains(text, "%") || strings.Contains(text, "+") }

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
