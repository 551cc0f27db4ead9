package store

import (
	"math"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// A limit keeps its buckets when its key gets other names, so the bucket of org=bob becomes that of
// user=bob. The usage is still the organization's. At such an edit, the bucket therefore records
// its customers as owners (see crdt.Owner), with one of two claims:
//
//   - hasUsed: the customer has taken from the bucket. Each of its erasures covers the bucket.
//   - a ledger.Source: the customer is an owner under a new name. Its erasure covers the bucket if
//     the limit had that name and source at the time.
//
// The customers that the limit's present names give are owners too, but only after the next take.
// So a take has nothing to record.
const hasUsed = math.MaxUint32

// naming is the names and sources of the parts of a limit's key.
type naming struct{ names, places []string }

func namingOf(l *Limit) naming { return naming{l.Keys, l.Places} }

// ownersOf returns the customers of a bucket's key.
func (n naming) ownersOf(key string) []ledger.Who {
	key, _, _ = strings.Cut(key, "\x00") // drop the suffix that encodes a caller-supplied rate
	return plan.Owners(n.names, key)
}

// changesOwners reports whether the limit l keeps using a bucket under key names that differ from
// the former ones in the first parameter. The bucket's key then refers to other customers. l may be
// nil.
func changesOwners(was naming, l *Limit, key string) bool {
	return l != nil && !slices.Equal(was.names, l.Keys) && !isOutdated(l, key) && !limit.IsOverflow(key)
}

// handOver records in a bucket which customers its usage belongs to, when an edit changes the key
// names to those of l. The parameter was has the former names. isMixed says that the bucket may
// already have takes under the new names.
func handOver(h *holders, b *crdt.Bucket, key string, was naming, l *Limit, isMixed bool) {
	former := was.ownersOf(key)
	if len(former) > 0 && !b.IsOwned() {
		for _, who := range former {
			b.AddOwner(crdt.Owner{Tag: who.Tag(), Claim: hasUsed})
		}
		if !isMixed {
			b.MarkOwned()
		}
	}
	source, renamed := ledger.SourceOf(l.Name, l.Places), namingOf(l).ownersOf(key)
	if len(renamed) != len(former) {
		return
	}
	sameSource := source == ledger.SourceOf(l.Name, was.places)
	owners := slices.Collect(b.Owners())
	for i, who := range renamed {
		// If no limit of h has the former name any more, the customer can only be erased under the
		// new one. So that also counts as a rename.
		isRename := sameSource || !h.hasKeyName(was.names[i])
		if isRename && slices.ContainsFunc(owners, func(o crdt.Owner) bool { return o.Tag == former[i].Tag() }) {
			b.AddOwner(crdt.Owner{Tag: who.Tag(), Claim: uint32(source)})
		}
	}
}

// handOverCopy is handOver for a bucket from a batch that was packed under the limits of another
// edition. set is those limits, or nil if the batch does not include them.
func (s *Store) handOverCopy(in *crdt.Entry, of crdt.Edition, set *crdt.Set) {
	h := s.active.Load()
	if of == h.Set.Edition || in.Taken != nil || hasNote(in) { // for a bucket that is set aside, Store.revive calls handOver
		return
	}
	if set == nil {
		e := s.previousRun(h)
		if e == nil || e.old.Set.Edition != of {
			return
		}
		set = e.old.Set
	}
	name := in.Limit
	if owner := h.owners[name]; owner != nil {
		name = owner.Name
	}
	d, l := set.Find(name), h.holding(in.Limit, in.Policy, in.Bucket.Gen)
	if d == nil || l == nil || d.Key == l.Key {
		return
	}
	var was naming
	was.names, was.places = d.KeyNames()
	if changesOwners(was, l, keyOf(in)) {
		handOver(h, &in.Bucket, keyOf(in), was, l, false)
	}
}

// formerNaming returns the key names that a bucket's limit had when the bucket was set aside. After
// a restart, only a hash of those names is known, so it searches the limits in h for names with
// that hash. If there are none, it returns the names of the limit that takes the bucket over.
func formerNaming(h *holders, r *record, claimant *Limit) naming {
	if r.was != nil {
		return namingOf(r.was)
	}
	if r.keyNames == 0 || r.keyNames == hashOfKeyNames(claimant.Keys...) {
		return namingOf(claimant)
	}
	for _, l := range h.All {
		if r.keyNames == hashOfKeyNames(l.Keys...) {
			return namingOf(l)
		}
		if i := slices.IndexFunc(l.Keys, func(name string) bool { return r.keyNames == hashOfKeyNames(name) }); i >= 0 {
			return naming{l.Keys[i : i+1], l.Places[i : i+1]}
		}
	}
	return namingOf(claimant)
}

// noteNewer remembers that a bucket has takes from a node with newer limits, whose key may have
// other names. When those limits arrive, Activate passes that fact to handOver as isMixed, and then
// forgets it.
func (s *Store) noteNewer(id uint32) {
	sh := &s.shards[id>>localBits]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if sh.newer == nil {
		sh.newer = map[uint32]bool{}
	}
	sh.newer[id&posMask] = true
}

func (s *Store) forgetNewer() {
	for i := range s.shards {
		sh := &s.shards[i]
		sh.mu.Lock()
		sh.newer = nil
		sh.mu.Unlock()
	}
}

// ownersErasure returns the latest erasure of any customer that owns a bucket; see hasUsed. The
// parameter named is the erasure of the customers that the bucket's key refers to under the present
// key names.
func (s *Store) ownersErasure(named ledger.Erasure, b *crdt.Bucket) ledger.Erasure {
	if !s.hasErased() {
		return named
	}
	if b.IsOwned() {
		named = ledger.Erasure{}
	}
	for o := range b.Owners() {
		if e := s.cfg.Customers.ErasureByTag(o.Tag); o.Claim == hasUsed || e.Sources.MayHave(ledger.Source(o.Claim)) {
			named.Merge(&e)
		}
	}
	return named
}

// hasKeyName reports whether any limit has a key part with this name, in any letter case.
func (h *holders) hasKeyName(name string) bool {
	for other := range h.keyNames {
		if strings.EqualFold(other, name) {
			return true
		}
	}
	return false
}
