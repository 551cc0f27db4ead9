package rating

import (
	"slices"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/replica/items"
)

// Pages is all ratings as a collection (node/internal/replica). An item is a page.
type Pages struct {
	*items.Table[votePage]
	r      *Ratings
	packer ratings.Packer
}

// Pages makes the collection.
func (r *Ratings) Pages() *Pages {
	return &Pages{Table: &r.pages, r: r}
}

// Pack appends a batch with the leading pages.
func (c *Pages) Pack(dst []byte, ids []uint32, max int) ([]byte, int) {
	covered := c.Lead(ids, func(page *votePage) bool { return c.packer.Add(page.of.entry.Subject, &page.Rating, max) })
	return c.packer.Take(dst), covered
}

// Join takes in a peer's batch.
func (c *Pages) Join(batch []byte, learnt func(id uint32)) error {
	return c.r.joinBatch(batch, crdt.StampAt(c.r.Wall().Add(maxAhead)), false, learnt)
}

func (r *Ratings) joinBatch(batch []byte, horizon crdt.Stamp, stored bool, learnt func(id uint32)) error {
	return ratings.Each(batch, func(e *ratings.Entry) { r.join(e, horizon, stored, learnt) })
}

// join takes in a part of a rating that a peer or a store holds. It calls learnt for the pages that learnt by it. What came
// from a store is to be told to peers.
func (r *Ratings) join(e *ratings.Entry, horizon crdt.Stamp, stored bool, learnt func(id uint32)) {
	if early := e.Rating.DropAfter(horizon); early > 0 {
		r.drop(dropped.VoteInvalid, &r.counts.early, early)
	}
	votes := e.Rating.Votes()
	if len(votes)+len(e.Rating.Slots()) == 0 {
		return
	}
	r.pages.Lock()
	defer r.pages.Unlock()
	bounds := r.bounds.ofPeers()
	sub := r.getOrCreate(string(e.Subject), bounds.subjects)
	if sub == nil {
		r.drop(dropped.VoteNoMemory, &r.counts.noMemory, max(1, len(votes)))
		return
	}
	if mark, removes := removedBy(&e.Rating); removes {
		if !sub.isRemoved() {
			r.clear(sub)
		}
		votes = []ratings.Vote{mark}
	} else if sub.isRemoved() {
		return
	}
	var told []*votePage
	note := func(p *votePage, grew bool) {
		if !grew || slices.Contains(told, p) {
			return
		}
		told = append(told, p)
		if stored {
			r.touch(p)
		}
		learnt(p.place)
	}
	for _, v := range votes {
		p := sub.page(v.Rater)
		if !p.Has(v.Rater) && (sub.held >= bounds.raters || r.votes >= bounds.votes) {
			r.drop(dropped.VoteNoMemory, &r.counts.noMemory, 1)
			continue
		}
		note(p, r.change(p, func() bool { return p.Put(v) }))
		r.split(sub)
	}
	if len(e.Rating.Slots()) > 0 && !sub.isRemoved() {
		p := &sub.votePage
		note(p, r.change(p, func() bool { return p.JoinSlots(&e.Rating) }))
	}
}

// drop counts votes that are not kept.
func (r *Ratings) drop(cause dropped.Cause, counter *atomic.Uint64, votes int) {
	counter.Add(uint64(votes))
	for range votes {
		r.Dropped.Record(cause)
	}
}

// auditParts is into how many ranges the votes on one subject fall, at most: a range with all
// votes on a large one would not fit into a repair.
const auditParts = 64

// Sums hashes each page once for each part that it has votes of. The state is 0 if the page has changed recently on this node.
func (c *Pages) Sums(_ crdt.Readings, each func(id uint32, name, state uint64)) {
	now := c.r.local()
	c.Walk(func(_ uint32, page *votePage) {
		if now-page.changed >= int64(c.r.Quiet) {
			page.sums(each)
		} else {
			page.sums(func(id uint32, name, _ uint64) { each(id, name, 0) })
		}
	})
}

func (page *votePage) sums(each func(id uint32, name, state uint64)) {
	name := xxhash.Sum64String(page.of.entry.Subject)
	var sums [auditParts]uint64
	var met uint64
	for _, v := range page.Votes() {
		part := v.Rater % auditParts
		sums[part] += crdt.Mix(crdt.Mix(name, v.Rater), v.Word())
		met |= 1 << part
	}
	for _, s := range page.Slots() {
		sums[0] += crdt.Mix(crdt.Mix(name, uint64(s.Writer)), crdt.Mix(uint64(s.P), uint64(s.N)+uint64(s.Serial)<<48))
		met |= 1
	}
	for part := range uint64(auditParts) {
		if met>>part&1 == 1 {
			each(page.place, crdt.Mix(name, part), sums[part])
		}
	}
}
