package limiter

import (
	"math"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/store"
)

// Customer identifies a customer by a key name, such as org, and the key's normalized value.
type Customer struct{ Key, Value string }

// Replan calls the function change, which gives customers other plans or overrides, and adjusts
// their token buckets to the new capacity and rate. The refill up to now counts at the old rate,
// and usage above a reduced capacity is forgiven.
//
// Only this node makes the adjustment, and only once. Other nodes receive the adjusted buckets
// through gossip, or through the returned batches of at most max bytes each. The result changed
// holds the keys of the adjusted buckets.
func (n *Limiter) Replan(customers []Customer, max int, change func() error) (batches [][]byte, changed map[string]bool, err error) {
	limits, lockoutOwners := n.plannedLimits()
	before := map[bucketName]*Limit{}
	var adapted []bucketOf
	changed = map[string]bool{}
	n.eachBucketOf(limits, customers, func(b *store.Handle) {
		if l := lockoutOwners[b.Limit.Series]; l != nil {
			if withdrawIfVoid(l, b) { // the change may overwrite what makes it void
				adapted = append(adapted, bucketOf{l.Locks, b.Key()})
				changed[b.Key()] = true
			}
			return
		}
		b.Advance(&b.Limit.Definition, b.Limit.Reading())
		before[bucketName{b.Limit.Name, b.Key()}] = b.Limit
	})
	if err := change(); err != nil {
		return nil, nil, err
	}
	for name, was := range before {
		b := n.store.Open(was, name.key, store.Find)
		if b.Limit.Capacity != was.Capacity || b.Limit.Rate != was.Rate {
			b.Limit.Adopt(b.Bucket, was)
			b.Touch() // even if it was refilled already, because the stored copy was not
			adapted = append(adapted, bucketOf{was, name.key})
			changed[name.key] = true
		}
		b.Close()
	}
	return n.pack(max, adapted...), changed, nil
}

// RecordRefill refills the customers' token buckets up to now, because a peer that may lack them is
// about to call Replan. Otherwise the new rate would apply from their last use on.
func RecordRefill(n *Limiter, customers []Customer) {
	limits, lockoutOwners := n.plannedLimits()
	limits = slices.DeleteFunc(limits, func(l *Limit) bool { return l.Strict || lockoutOwners[l.Series] != nil })
	n.eachBucketOf(limits, customers, func(b *store.Handle) {
		b.Advance(&b.Limit.Definition, b.Limit.Reading())
		b.Touch() // as in Replan
	})
}

// plannedLimits returns the token bucket limits and the hidden lockout limits, and the configured
// limit of each hidden one by its series. It omits caller-sized limits, which plans do not affect.
func (n *Limiter) plannedLimits() (limits []*Limit, lockoutOwners map[uint32]*Limit) {
	lockoutOwners = map[uint32]*Limit{}
	for _, l := range n.store.InForce().All {
		if l.Sized() {
			continue
		}
		if l.Rate != (crdt.Rate{}) {
			limits = append(limits, l)
		}
		if l.Locks != nil {
			limits = append(limits, l.Locks)
			lockoutOwners[l.Locks.Series] = l
		}
	}
	return limits, lockoutOwners
}

// eachBucketOf calls visit for each bucket that the given customers have in limits. Finding the
// buckets of a composite key requires a scan of the whole table.
func (n *Limiter) eachBucketOf(limits []*Limit, customers []Customer, visit func(*store.Handle)) {
	searched := map[uint32]bool{}
	for _, l := range limits {
		if l.Held.Load() == 0 {
			continue
		}
		for _, c := range customers {
			switch {
			case !slices.ContainsFunc(l.Keys, func(key string) bool { return strings.EqualFold(key, c.Key) }):
			case len(l.Keys) > 1:
				searched[l.Series] = true
			default:
				b := n.store.Open(l, string(api.AppendKey(nil, c.Value)), store.Find)
				if b.Bucket != nil {
					visit(&b)
				}
				b.Close()
			}
		}
	}
	if len(searched) == 0 {
		return
	}
	named := make(map[string][]string, 2*len(customers)) // key names, indexed by the value as it is written in a bucket key
	for _, c := range customers {
		part, _, _ := strings.Cut(string(api.AppendKey(nil, c.Value, "")), "|")
		for _, part := range []string{part, string(api.AppendHash(nil, c.Value))} { // a long key contains the value's hash instead
			named[part] = append(named[part], c.Key)
		}
	}
	n.store.Each(false, func(b *store.Handle) {
		if !searched[b.Limit.Series] {
			return
		}
		rest := b.Key()
		for _, name := range b.Limit.Keys {
			var part string
			part, rest, _ = strings.Cut(rest, "|")
			if slices.ContainsFunc(named[part], func(key string) bool { return strings.EqualFold(key, name) }) {
				visit(b)
				return
			}
		}
	})
}

// Batch encodes a key's bucket in the format that Buckets.Load reads. It returns nil if the key has
// no bucket.
func (n *Limiter) Batch(l *Limit, key string) [][]byte {
	return n.pack(math.MaxInt32, bucketOf{l, key})
}
