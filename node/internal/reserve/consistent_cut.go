package reserve

import (
	"iter"
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/crdt/wire"
	"github.com/openclaw/edge/node/internal/limit"
)

// Cut keeps the records and the buckets of a backup or a snapshot consistent while requests go on.
// All records are saved first. Then each bucket is copied under the lock of the Reservations,
// together with those of its records that have changed since.
type Cut struct {
	r       *Reservations
	size    int                          // maximum bytes in a batch
	changed map[bucketName]map[Part]bool // the records that have changed since BeginCut
	packers [2]reservations.Packer       // one for each encoding: see reservations.Reservation.Tagged
	batches [][]byte
}

// BeginCut starts to track changes of records. size is the maximum number of bytes in a batch. The
// caller must call End.
func (r *Reservations) BeginCut(size int) *Cut {
	c := &Cut{r: r, size: size, changed: map[bucketName]map[Part]bool{}}
	c.Lock()
	defer c.Unlock()
	r.cuts = append(r.cuts, c)
	return c
}

// Lock blocks all changes of records, and the changes of buckets that go with them.
func (c *Cut) Lock() { c.r.mu.Lock() }

// Unlock undoes Lock.
func (c *Cut) Unlock() { c.r.mu.Unlock() }

func (c *Cut) note(rec *reservations.Reservation) {
	c.noteIn(bucketName{rec.Limit, rec.Key}, rec.ID)
	if rec.OverflowTakes() > 0 {
		c.noteIn(bucketName{rec.Limit, limit.OverflowKey(rec.Key)}, rec.ID)
	}
}

func (c *Cut) noteIn(of bucketName, id Part) {
	if c.changed[of] == nil {
		c.changed[of] = map[Part]bool{}
	}
	c.changed[of][id] = true
}

// Copied packs the changed records of a bucket that is being copied. The caller holds the lock.
func (c *Cut) Copied(limit, key string, bucket *crdt.Bucket) {
	for rec := range c.changedIn(bucketName{limit, key}, bucket) {
		c.add(&rec.Reservation)
	}
}

// changedIn yields the changed records of a bucket. As with peek, they are read-only and short-lived.
func (c *Cut) changedIn(name bucketName, bucket *crdt.Bucket) iter.Seq[*reservation] {
	return func(yield func(*reservation) bool) {
		for id := range c.changed[name] {
			rec := c.r.peek(id)
			if rec != nil && (rec.Apart || c.r.belongsTo(rec, bucket)) && !yield(rec) {
				return
			}
		}
	}
}

func (c *Cut) add(rec *reservations.Reservation) {
	for p := &c.packers[wire.Bit(rec.Tagged())]; !p.Add(rec, c.size); {
		c.batches = append(c.batches, p.Take(nil))
	}
}

// End stops the tracking. It returns the batches that Copied has packed. It may be called more than
// once.
func (c *Cut) End() [][]byte {
	c.Lock()
	c.r.cuts = slices.DeleteFunc(c.r.cuts, func(other *Cut) bool { return other == c })
	c.Unlock()
	all := slices.Concat(c.batches, [][]byte{c.packers[0].Take(nil), c.packers[1].Take(nil)})
	*c = Cut{r: c.r}
	return slices.DeleteFunc(all, func(batch []byte) bool { return len(batch) == 0 })
}

// belongsTo reports whether bucket is for the window that holds a record's estimate. The bucket
// must have the record's limit and key.
func (r *Reservations) belongsTo(rec *reservation, bucket *crdt.Bucket) bool {
	if !bucket.IsQuota() {
		return r.windowOf(rec) == 0
	}
	return r.windowOf(rec) == bucket.Gen/crdt.Generations*crdt.Generations
}
