package denials

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/request/key"
)

// MaxRows is how many rows a node reports, so that they fit into one call. A query can ask for no more.
const MaxRows = 1000

// Query selects rows. It is a wire format, in msgpack.
type Query struct {
	Limit string `msgpack:"l"` // a limit or a group; "": all
	Key   string `msgpack:"k"` // a key, one of its parts, or NAME=VALUE, as requests have it or as responses show it; "": all
	Rows  int    `msgpack:"-"`
}

// filter matches rows against a Query, using the current limits.
type filter struct {
	Query
	set      *limit.InForce
	readings map[string][]reading // cached interpretations of Query.Key, indexed by a limit's key setting
}

// reading is one interpretation of Query.Key: a value to compare with one part of a row's key, or
// with the whole key if part is negative.
type reading struct {
	part  int
	value string
}

func (f *filter) matches(r *row) bool {
	l := f.set.Find(r.limit)
	if f.Limit != "" && r.limit != f.Limit && (l == nil || !slices.Contains(l.Groups, f.Limit)) {
		return false
	}
	return f.matchesKey(r.of, r.key)
}

// KeyFilter returns a function that reports whether a limit's key matches text, which is read like
// Query.Key.
func KeyFilter(text string) func(l *limit.Limit, shown string) bool {
	f := filter{Query: Query{Key: text}, readings: map[string][]reading{}}
	return f.matchesKey
}

func (f *filter) matchesKey(l *limit.Limit, shown string) bool {
	if f.Key == "" || f.Key == shown {
		return true
	}
	if f.readings[l.Key] == nil {
		f.readings[l.Key] = readingsOf(l, f.Key)
	}
	parts := key.Split(len(l.Keys), shown, nil)
	return slices.ContainsFunc(f.readings[l.Key], func(it reading) bool {
		if it.part < 0 {
			return it.value == shown
		}
		return it.part < len(parts) && (it.value == parts[it.part] || isInNetwork(parts[it.part], it.value))
	})
}

// isInNetwork reports whether part, a part of a key, is an address or a prefix whose address lies
// in network, which is in CIDR notation.
func isInNetwork(part, network string) bool {
	if !strings.Contains(network, "/") {
		return false
	}
	prefix, err := netip.ParsePrefix(network)
	text, _, _ := strings.Cut(part, "/")
	address, _ := netip.ParseAddr(text)
	return err == nil && prefix.Contains(address)
}

func readingsOf(l *limit.Limit, text string) []reading {
	all := []reading{{-1, text}}
	if len(key.Parts(l.KeySpec)) == 0 {
		return all
	}
	all = append(all, reading{-1, key.Rewrite(l.KeySpec, text)})
	name, named, _ := strings.Cut(text, "=")
	for i := range min(len(l.Keys), len(key.Parts(l.KeySpec))) {
		value := text
		if strings.EqualFold(name, l.Keys[i]) && named != "" {
			value = named
		}
		normal, _ := key.Value(l.KeySpec, i, value, nil)
		all = append(all, reading{i, value}, reading{i, normal})
		all = append(all, reading{i, string(key.AppendHash(nil, normal))}) // all parts of a long key are hashed
		if hash, _ := key.ParseHash(value); hash != "" {
			all = append(all, reading{i, hash})
		}
	}
	return all
}
