package limit

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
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

// HidesAddress reports whether a blocked network could be missed, because the parts of a long
// composite key were replaced by their hashes.
//
// Deprecated: The calls of node.Node check blocks before they hash a key.
func (l *Limit) HidesAddress(bucket string) bool {
	if len(l.Keys) <= 1 || l.plans == nil || !l.plans.customers.HasBlockedNetworks() {
		return false
	}
	return !strings.ContainsAny(bucket, ".:") && l.ByAddress()
}

// PartsInPath returns the normalized parts of a composite key in a URL path. Unlike InPath, it does
// not hash the parts of a long key.
//
// Deprecated: The calls of node.Node check blocks before they hash a key.
func (l *Limit) PartsInPath(text string) []string {
	parts := api.Values(text, len(l.Keys))
	for i, value := range parts {
		parts[i] = api.InPath(l.Places[i:i+1], value)
	}
	return parts
}

// HeldOfRemoved returns the number of buckets that belong to removed limits.
//
// Deprecated: A limiter keeps such buckets without a Limit.
func (f *InForce) HeldOfRemoved() (n int64) {
	for _, l := range f.byID {
		if l != nil && l.Removed {
			n += l.Held.Load()
		}
	}
	return n
}

// AddRemoved returns a copy of f with an inactive limit added, for stored buckets that d describes.
// If f already has that limit, it returns f and the existing limit. It returns a nil limit if the
// process has used too many limit names.
//
// Deprecated: A limiter keeps such buckets without a Limit.
func (g *Registry) AddRemoved(f *InForce, d crdt.Definition) (*InForce, *Limit) {
	return g.AddRemovedWindow(f, d, int(d.Policy))
}

// AddRemovedWindow is like AddRemoved, for the buckets of one window of a quota. i selects one of
// the three IDs that a limit name has for its windows. It returns no limit if i is 3 or more.
//
// Deprecated: A limiter keeps such buckets without a Limit.
func (g *Registry) AddRemovedWindow(f *InForce, d crdt.Definition, i int) (*InForce, *Limit) {
	l, err := g.newLimit(d, nil, f.Tick)
	if err != nil || i >= idsPerName {
		return f, nil
	}
	l.ID += uint16(i)
	if known := f.At(l.ID); known != nil {
		return f, known
	}
	l.Present = d.Present
	l.Removed = true
	l.Counts = new(Counts)
	next := *f
	next.byID = append(slices.Clone(f.byID), make([]*Limit, len(g.indices)*idsPerName-len(f.byID))...)
	next.byID[l.ID] = l
	return &next, l
}

// CountsOf returns the counters of the buckets in a limit's current window.
//
// Deprecated: Use Limit.Counts.
func (f *InForce) CountsOf(l *Limit) []*Counts { return []*Counts{l.Counts} }

// TakeForgiven returns the empty set of segments.
//
// Deprecated: limiter.Buckets.Changed includes the segments in which an expired override has
// forgiven usage.
func TakeForgiven(*InForce) (segments uint64) { return 0 }
