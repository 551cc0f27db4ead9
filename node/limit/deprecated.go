package limit

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/key"
)

// KeyBy returns the key of a bucket, given the value of each part.
//
// Deprecated: Pass named keys to node.Node.Decide.
func (l *Limit) KeyBy(value func(name string) string) (string, error) {
	if len(l.Keys) == 0 {
		return GlobalKey, nil
	}
	values := make([]string, len(l.Keys))
	for i, name := range l.Keys {
		given := value(name)
		if given == "" {
			return "", api.Refuse("%s requires the key %s", l.Name, name)
		}
		var err error
		if values[i], err = api.Counted(l.Places[i], given); err != nil {
			return "", err
		}
	}
	return string(api.AppendKey(nil, values...)), nil
}

// IsNormal reports whether a caller's key is valid, has all parts, and needs no normalization.
//
// Deprecated: The calls of node.Node validate and normalize their keys.
func (l *Limit) IsNormal(text string) bool {
	return key.IsBucket(new(l.spec()), text)
}

// InPath returns the key of the bucket that a URL path names.
//
// Deprecated: The calls of node.Node normalize their keys.
func (l *Limit) InPath(text string) string {
	if len(l.Keys) == 0 {
		return GlobalKey
	}
	return api.InPath(l.Places, text)
}

// HidesAddress reports whether a blocked network could be missed, because the parts of a long composite key were replaced by their hashes.
//
// Deprecated: The calls of node.Node check blocks before they hash a key.
func (l *Limit) HidesAddress(bucket string) bool {
	return len(l.Keys) > 1 && l.plans != nil && l.plans.customers.HasBlockedNetworks() && !strings.ContainsAny(bucket, ".:") && l.ByAddress()
}

// PartsInPath returns the normalized parts of a composite key that a URL path names, before they are hashed for their length.
//
// Deprecated: The calls of node.Node check blocks before they hash a key.
func (l *Limit) PartsInPath(text string) []string {
	parts := api.Values(text, len(l.Keys))
	for i, value := range parts {
		parts[i] = api.InPath(l.Places[i:i+1], value)
	}
	return parts
}

// HeldOfRemoved counts the buckets of limits that are not in force.
//
// Deprecated: A limiter keeps such buckets apart from its table.
func (f *InForce) HeldOfRemoved() (n int64) {
	for _, l := range f.byID {
		if l != nil && l.Removed {
			n += l.Held.Load()
		}
	}
	return n
}

// AddRemoved adds a limit that is not in force, by what a store says of its buckets. It returns f if there is one, and no limit after too many
// names.
//
// Deprecated: A limiter keeps such buckets apart from its table.
func (g *Registry) AddRemoved(f *InForce, d crdt.Definition) (*InForce, *Limit) {
	return g.addRemoved(f, d, int(d.Policy))
}

// AddRemovedWindow is AddRemoved for buckets of a quota. There is one limit for each i from 0 on, so that several windows of a key can be kept.
// It returns no limit if i is too large.
//
// Deprecated: A limiter keeps such buckets apart from its table.
func (g *Registry) AddRemovedWindow(f *InForce, d crdt.Definition, i int) (*InForce, *Limit) {
	if i >= windowIDs {
		return f, nil
	}
	return g.addRemoved(f, d, crdt.Policies+i)
}

func (g *Registry) addRemoved(f *InForce, d crdt.Definition, i int) (*InForce, *Limit) {
	index, err := g.indexOf(d.Name)
	if err != nil {
		return f, nil
	}
	if l := f.At(identity(index, i)); l != nil {
		return f, l
	}
	l, err := g.newLimit(d, nil, f.Tick)
	if err != nil {
		return f, nil
	}
	l.ID, l.Present, l.Removed = identity(index, i), d.Present, true
	l.Counts = g.counts[l.ID]
	next := *f
	next.counts, next.byID = g.counts, append(slices.Clone(f.byID), make([]*Limit, len(g.counts)-len(f.byID))...)
	next.byID[l.ID] = l
	return &next, l
}
