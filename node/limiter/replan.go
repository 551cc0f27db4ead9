package limiter

import (
	"math"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/limit"
)

// Customer names a customer by a key and the value that limits count.
type Customer struct{ Key, Value string }

// Replan calls change, which gives customers other plans or overrides, and brings their buckets that refill to the new numbers: refill up to now
// counts at the old rate, and usage above a smaller capacity is forgiven. That happens here alone, and only once. Other nodes get the result: the
// returned batches of at most max bytes, and gossip. changed has the keys of these buckets.
func (n *Limiter) Replan(customers []Customer, max int, change func() error) (batches [][]byte, changed map[string]bool, err error) {
	force, before := n.store.InForce(), map[bucketName]*Limit{}
	n.eachRefillingBucket(force, customers, func(b *store.Handle) {
		b.Advance(&b.Limit.Definition, b.Limit.Reading())
		before[bucketName{b.Limit.Name, b.Key()}] = b.Limit
	})
	if err := change(); err != nil {
		return nil, nil, err
	}
	var adapted []bucketOf
	changed = map[string]bool{}
	for name, was := range before {
		b := n.store.Open(was, name.key, store.Find)
		if b.Limit.Capacity != was.Capacity || b.Limit.Rate != was.Rate {
			b.Limit.Adopt(b.Bucket, was)
			adapted, changed[name.key] = append(adapted, bucketOf{was, name.key}), true
		}
		b.Close()
	}
	return n.pack(max, adapted...), changed, nil
}

// eachRefillingBucket visits the buckets of these customers whose numbers depend on a plan. Those of a key with several parts take a walk
// over the table.
func (n *Limiter) eachRefillingBucket(force *limit.InForce, customers []Customer, visit func(*store.Handle)) {
	searched := map[uint32]bool{}
	for _, l := range force.All {
		if l.Rate == (crdt.Rate{}) || l.Sized() || l.Held.Load() == 0 {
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
	named := make(map[string][]string, 2*len(customers)) // the names of keys, by a value as it stands in a bucket's key
	for _, c := range customers {
		part, _, _ := strings.Cut(string(api.AppendKey(nil, c.Value, "")), "|")
		for _, part := range []string{part, string(api.AppendHash(nil, c.Value))} { // a long key has the hash
			named[part] = append(named[part], c.Key)
		}
	}
	n.store.Each(false, func(b *store.Handle) {
		if !searched[b.Limit.Series] {
			return
		}
		part, rest := "", b.Key()
		for _, name := range b.Limit.Keys {
			part, rest, _ = strings.Cut(rest, "|")
			if slices.ContainsFunc(named[part], func(key string) bool { return strings.EqualFold(key, name) }) {
				visit(b)
				return
			}
		}
	})
}

// Batch returns a key's bucket as Buckets.Load reads it, or nothing if it has none.
func (n *Limiter) Batch(l *Limit, key string) [][]byte {
	return n.pack(math.MaxInt32, bucketOf{l, key})
}
