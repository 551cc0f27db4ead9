package envoyconv

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Typed access to YAML values, following the YAML 1.1 library of envoyproxy/ratelimit. A nil node
// is an absent field.

type field struct{ name, value *yaml.Node }

type fields []field

func (all fields) get(name string) *yaml.Node {
	for _, f := range slices.Backward(all) {
		if f.name.Value == name {
			return f.value
		}
	}
	return nil
}

func resolve(n *yaml.Node) *yaml.Node {
	for n.Alias != nil {
		n = n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool {
	return n == nil || n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null"
}

// fields returns the fields of a mapping with merge keys expanded, or nil if n is not a mapping. If
// a name is repeated, the last value applies.
func (r *reader) fields(n *yaml.Node, what string) fields {
	if n = resolve(n); n.Kind != yaml.MappingNode {
		r.fail(r.at(n), "%s must be a mapping of fields to values", what)
		return nil
	}
	all, seen := fields{}, map[string]bool{}
	for pair := range slices.Chunk(n.Content, 2) {
		name, value := resolve(pair[0]), resolve(pair[1])
		switch {
		case name.Value != "<<":
			if seen[name.Value] {
				r.warn(r.at(name), "this field is repeated; only its last value applies")
			}
			all, seen[name.Value] = append(all, field{name, value}), true
		case value.Kind == yaml.SequenceNode:
			for _, merged := range slices.Backward(value.Content) {
				all = append(all, r.fields(merged, "a merged value")...)
			}
		default:
			all = append(all, r.fields(value, "a merged value")...)
		}
	}
	return all
}

func (r *reader) list(n *yaml.Node, name string) []*yaml.Node {
	switch {
	case isNull(n):
		return nil
	case n.Kind != yaml.SequenceNode:
		r.fail(r.at(n), "%s must be a list; start each item with a dash", name)
		return nil
	}
	return n.Content
}

// text returns a field as it was written, also if it is a number or a boolean.
func (r *reader) text(all fields, name string) string {
	switch n := all.get(name); {
	case isNull(n):
	case n.Kind != yaml.ScalarNode:
		r.fail(r.at(n), "%s must be a string; if this is a template, render it first", name)
	case len(n.Value) > maxText:
		r.fail(r.at(n), "%s has %d bytes; the maximum is %d", name, len(n.Value), maxText)
		return n.Value[:maxText]
	case strings.ContainsRune(n.Value, '\uFFFD'):
		r.fail(r.at(n), "%s is not valid UTF-8; save the file as UTF-8", name)
		return n.Value
	default:
		return n.Value
	}
	return ""
}

func (r *reader) flag(all fields, name string) bool {
	n := all.get(name)
	if isNull(n) {
		return false
	}
	switch strings.ToLower(n.Value) {
	case "true", "yes", "on", "y":
		return true
	case "false", "no", "off", "n":
	default:
		r.fail(r.at(n), "%s must be true or false, not %.40q", name, n.Value)
	}
	return false
}
