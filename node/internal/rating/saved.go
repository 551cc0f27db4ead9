package rating

import (
	"context"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
)

// Stores keep ratings in 64 segments, by a hash of the subject.
const (
	ratingSegmentBits = 6
	Segments          = 1 << ratingSegmentBits
	ratingsAtOnce     = 16 // segments of one walk: memory for as many batches
	packAtOnce        = 64 // pages under one lock
)

// Changed is the set of segments that have changed since the last time.
func (c *Pages) Changed() uint64 { return c.r.changed.Swap(0) }

// Save packs all ratings of some segments, ratingsAtOnce of them a walk.
func (c *Pages) Save(ctx context.Context, which []int, max int, emit func(segment int, batch []byte) error) error {
	for ; len(which) > 0; which = which[min(ratingsAtOnce, len(which)):] {
		if err := c.saveSome(ctx, which[:min(ratingsAtOnce, len(which))], max, emit); err != nil {
			return err
		}
	}
	return nil
}

func (c *Pages) saveSome(ctx context.Context, which []int, max int, emit func(segment int, batch []byte) error) error {
	var to [Segments]*ratings.Packer
	for _, segment := range which {
		to[segment] = new(ratings.Packer)
	}
	var batch []byte
	flush := func(segment int) error {
		if batch = to[segment].Take(batch[:0]); len(batch) == 0 {
			return nil
		}
		return emit(segment, batch)
	}
	for place := 1; place > 0; {
		if err := ctx.Err(); err != nil {
			return err
		}
		next, full := c.r.pack(place, max, &to)
		if full >= 0 {
			if err := flush(full); err != nil {
				return err
			}
		}
		place = next
	}
	for _, segment := range which {
		if err := flush(segment); err != nil {
			return err
		}
	}
	return nil
}

// pack adds the pages from a place on to the packers of their segments, some at a time, so that
// votes hardly wait. It returns the place to go on from (0: there is none) and the segment whose
// packer is full, or -1.
func (r *Ratings) pack(place, max int, to *[Segments]*ratings.Packer) (next, full int) {
	r.pages.Lock()
	defer r.pages.Unlock()
	for end := place + packAtOnce; place < len(r.pages.All); place++ {
		if place == end {
			return place, -1
		}
		page := r.pages.All[place]
		if packer := to[page.of.segment]; packer != nil && !packer.Add(page.of.entry.Subject, &page.Rating, max) {
			return place, int(page.of.segment)
		}
	}
	return 0, -1
}

// Load takes in a batch that Save made. Its votes are as old as the segment, or come from a clock that was
// ahead of its writer's: they are judged by what the writer took for the time.
func (c *Pages) Load(batch []byte, at time.Time, _ crdt.Readings) error {
	if now := c.r.Wall(); at.Before(now) {
		at = now
	}
	return c.r.joinBatch(batch, crdt.StampAt(at.Add(maxAhead)), true, func(uint32) {})
}
