package reserve

import (
	"context"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
)

// Changed returns 0, because snapshots store the records with their buckets (stored.go).
func (c *Items) Changed() uint64 { return 0 }

// Hold makes credits for reservations wait, or lets them go on. Holds nest.
func (r *Reservations) Hold(on bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if on {
		r.holds++
		return
	}
	if r.holds = max(0, r.holds-1); r.holds > 0 {
		return
	}
	for _, rec := range r.later {
		r.enqueue(rec)
	}
	r.later = nil
}

// Save packs all records of the collection for a backup, as segment 0. It looks at a stretch of
// places at a time, and emits without the lock.
func (c *Items) Save(ctx context.Context, _ []int, max int, emit func(segment int, batch []byte) error) error {
	var batch []byte
	var p reservations.Packer
	wanted := func(at uint32) bool { return c.has(c.r.places[at]) }
	for place := 1; place > 0; {
		if err := ctx.Err(); err != nil {
			return err
		}
		next, full := c.r.packSome(&p, wanted, place, max)
		place = next
		if !full && next != 0 {
			continue
		}
		batch = p.Take(batch[:0])
		if len(batch) == 0 {
			continue
		}
		if err := emit(0, batch); err != nil {
			return err
		}
	}
	return nil
}

// BatchesOf packs the reservations for some keys, as Load reads them. They belong with buckets that are stored apart from a snapshot: with an
// older record, a refund that such a bucket already has would be repeated.
func (r *Reservations) BatchesOf(keys map[string]bool, max int) (batches [][]byte) {
	var p reservations.Packer
	belongs := func(at uint32) bool {
		rec := r.at(at)
		return keys[rec.Key] && (!rec.inOverflow() || rec.Net() > rec.Cost) // only usage above such an estimate is in the key's bucket
	}
	for place := 1; place > 0 && len(keys) > 0; {
		next, full := r.packSome(&p, belongs, place, max)
		if full || next == 0 {
			if batch := p.Take(nil); len(batch) > 0 {
				batches = append(batches, batch)
			}
		}
		place = next
	}
	return batches
}

// packSome adds the wanted reservations from a place on. It returns the place to go on from (0: there is
// none), and whether the packer is full.
func (r *Reservations) packSome(p *reservations.Packer, wanted func(at uint32) bool, place, max int) (next int, full bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for end := place + lookedAtOnce; place < len(r.places); place++ {
		if place == end {
			return place, false
		}
		if at := uint32(place); r.places[at].isUsed() && wanted(at) && !p.Add(&r.at(at).Reservation, max) {
			return place, true
		}
	}
	return 0, false
}

// Load takes in a batch that Save made.
func (c *Items) Load(batch []byte, _ time.Time, _ crdt.Readings) error {
	return c.r.joinBatch(batch, true, func(uint32) {})
}
