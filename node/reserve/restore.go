package reserve

import (
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
)

// restoreMargin is how many seconds a restored record must still last, so that its owner has time to apply it.
const restoreMargin = 10

// Backup is the records of a backup that is being restored. It is for use within this module.
//
// A record that has ended cannot be merged: this cluster may have applied and forgotten it, and would apply it again. Instead, what it owes is
// left out of the usage that its bucket adds.
type Backup struct {
	r     *Reservations
	live  []*reservation
	ended map[bucketName][]*reservation
}

// ReadBackup decodes batches that Save made. A record may occur in several.
func ReadBackup(r *Reservations, batches [][]byte) (*Backup, error) {
	var all []*reservation
	byID := map[Part]*reservation{}
	for _, batch := range batches {
		err := reservations.Each(batch, func(in *reservations.Reservation) {
			if byID[in.ID] == nil {
				byID[in.ID] = &reservation{Reservation: reservations.Reservation{ID: in.ID}}
				all = append(all, byID[in.ID])
			}
			byID[in.ID].Join(in)
		})
		if err != nil {
			return nil, err
		}
	}
	b, now := &Backup{r: r, ended: map[bucketName][]*reservation{}}, r.Wall().Unix()
	for _, rec := range all {
		if of := (bucketName{rec.Limit, rec.Key}); now+restoreMargin > rec.KeptUntil() && rec.Net() != rec.Target(now) {
			b.ended[of] = append(b.ended[of], rec)
		} else if now <= rec.KeptUntil() {
			b.live = append(b.live, rec)
		}
	}
	return b, nil
}

// Owed returns what the records that have ended would refund to a bucket of the backup. It is negative if they would charge it.
func (b *Backup) Owed(limit, key string, bucket *crdt.Bucket) crdt.Milli {
	window, tokens := uint32(0), int64(0)
	if bucket.IsQuota() {
		window = bucket.Gen / crdt.Generations * crdt.Generations
	}
	for _, rec := range b.ended[bucketName{limit, key}] {
		if b.r.windowOf(rec) == window && bucket.ResetAt() < rec.TakenAt() {
			tokens += rec.Net() - rec.Target(math.MaxInt64)
		}
	}
	return min(bucket.Used(), crdt.Milli(max(-crdt.MaxUsed, min(tokens, crdt.MaxUsed)))*crdt.Token)
}

// Merge merges the records that have not ended. Their buckets must have been restored.
func (b *Backup) Merge() {
	for _, rec := range b.live {
		b.r.join(&rec.Reservation, b.r.Wall().Unix(), true, func(uint32) {})
	}
}

// Restore merges a batch that Save made for a backup. Unlike Load, it skips reservations that have ended.
func (c *Items) Restore(batch []byte) error {
	b, err := ReadBackup(c.r, [][]byte{batch})
	if err == nil {
		b.Merge()
	}
	return err
}
