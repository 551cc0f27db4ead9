package limiter

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
)

// Customer names a customer by a key and the value that limits count.
type Customer struct{ Key, Value string }

// Replan calls change, which gives customers other plans or overrides, and brings their buckets that refill to the new numbers: refill up to now
// counts at the old rate, and usage above a smaller capacity is forgiven. That happens here alone, and only once. Other nodes get the result: the
// returned batches of at most max bytes, and gossip. changed has the keys of these buckets.
func (n *Limiter) Replan(customers []Customer, max int, change func() error) (batches [][]byte, changed map[string]bool, err error) {
	type replanned struct {
		was *Limit
		key string
	}
	var all []replanned
	force, seen := n.force.Load(), map[uint32]bool{}
	n.eachRefillingBucket(force, customers, func(b row) {
		if seen[b.id()] {
			return
		}
		seen[b.id()] = true
		was := limitOf(force, b.entry)
		b.Advance(&was.Definition, was.Reading())
		all = append(all, replanned{was, b.key})
	})
	if err := change(); err != nil {
		return nil, nil, err
	}
	p := batcher{max: max, edition: force.Set.Edition}
	changed = map[string]bool{}
	for _, r := range all {
		b := n.table.find(r.was, r.key)
		if b.entry != nil {
			if l, _ := b.of(r.was); l.Capacity != r.was.Capacity || l.Rate != r.was.Rate {
				l.Adopt(&b.Bucket, r.was)
				b.touch(dirtyBucket)
				n.noteErasure(b.entry)
				p.add(l, b)
				changed[b.key] = true
			}
		}
		b.unlock()
	}
	return p.finish(), changed, nil
}

// eachRefillingBucket visits the buckets of these customers whose numbers depend on a plan. Those of a key with several parts take a walk
// over the table.
func (n *Limiter) eachRefillingBucket(force *limit.InForce, customers []Customer, visit func(b row)) {
	searched := map[uint16]bool{}
	for _, l := range force.All {
		if l.Rate == (crdt.Rate{}) || l.Sized() || l.Held.Load() == 0 {
			continue
		}
		for _, c := range customers {
			switch {
			case !slices.ContainsFunc(l.Keys, func(key string) bool { return strings.EqualFold(key, c.Key) }):
			case len(l.Keys) > 1:
				searched[l.ID] = true
			default:
				b := n.table.find(l, string(api.AppendKey(nil, c.Value)))
				if b.entry != nil {
					visit(b)
				}
				b.unlock()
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
	n.table.walk(false, func(b row) {
		if !searched[b.limit] {
			return
		}
		part, rest := "", b.key
		for _, name := range force.At(b.limit).Keys {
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
	p := batcher{edition: n.Edition()}
	b := n.table.find(l, key)
	defer b.unlock()
	if b.entry != nil {
		n.noteErasure(b.entry)
		p.add(l, b)
	}
	return p.finish()
}

// batcher packs whole buckets into batches of at most max bytes.
type batcher struct {
	max     int
	edition crdt.Edition
	packer  *crdt.Packer
	batches [][]byte
}

func (p *batcher) add(l *Limit, b row) {
	for p.packer == nil || !p.packer.Add(&l.Definition, b.key, &b.Bucket, l.Reading(), p.max) {
		p.finish()
		p.packer = new(crdt.Packer)
		p.packer.Reset(p.edition)
	}
}

func (p *batcher) finish() [][]byte {
	if p.packer != nil {
		p.batches, p.packer = append(p.batches, p.packer.Take(nil)), nil
	}
	return p.batches
}
