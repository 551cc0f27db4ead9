package rating

import (
	"context"
	"math"

	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/internal/replica/delta"
)

// Deltas returns the part of the pages that saves only what has changed.
func (p *Pages) Deltas() delta.Collection { return &deltas{r: p.r} }

// deltas saves the pages that have changed. Votes merge in any order and are never evicted, so a
// delta needs to hide no older copy.
type deltas struct {
	r     *Ratings
	track delta.Track
	sizes delta.Sizes
}

func (d *deltas) Next() (size int, whole uint64) {
	d.r.pages.Lock()
	defer d.r.pages.Unlock()
	whole, d.r.cleared = d.r.cleared, 0
	d.r.changed.Or(whole)
	return d.sizes.Of(d.r.marks.Next(delta.Snapshots)), whole
}

func (d *deltas) Save(ctx context.Context, requests []delta.Request, maxBytes int, emit func(request int, batch []byte) error) error {
	d.r.pages.Lock()
	places := d.r.marks.Items(d.track)
	d.r.pages.Unlock()
	for k, request := range requests {
		var packer ratings.Packer
		pages, bytes := 0, 0
		add := func(page *votePage) bool {
			if request.Segments>>page.of.segment&1 == 0 {
				return true
			}
			pages++
			return packer.Add(page.of.entry.Subject, &page.Rating, maxBytes)
		}
		for rest := places; len(rest) > 0; {
			if err := ctx.Err(); err != nil {
				return err
			}
			some := rest[:min(len(rest), packAtOnce)]
			covered := d.r.pages.Lead(some, add)
			rest = rest[covered:]
			if hasRoom := covered == len(some); hasRoom && len(rest) > 0 {
				continue
			}
			if batch := packer.Take(nil); len(batch) > 0 {
				bytes += len(batch)
				if err := emit(k, batch); err != nil {
					return err
				}
			}
		}
		d.sizes.Note(pages, bytes)
	}
	return nil
}

func (d *deltas) NewReader() delta.Reader {
	return func(_ delta.Value, load func() error) ([]byte, error) { return nil, load() }
}

// recent packs the changed pages for the journal.
type recent struct{ all deltas }

func (d *deltas) Recent() delta.Recent { return &recent{deltas{r: d.r, track: delta.Journal}} }

func (c *recent) Next() bool {
	c.all.r.pages.Lock()
	defer c.all.r.pages.Unlock()
	return c.all.r.marks.Next(delta.Journal) > 0
}

func (c *recent) Save(maxBytes int, emit func(batch []byte, records [][]byte) error) error {
	everything := []delta.Request{{Segments: math.MaxUint64}}
	return c.all.Save(context.Background(), everything, maxBytes, func(_ int, batch []byte) error { return emit(batch, nil) })
}

func (*recent) Replay(load func() error) error { return load() }
