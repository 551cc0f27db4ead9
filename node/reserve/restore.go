package reserve

import (
	"math"
	"slices"
	"strings"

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
	owing map[bucketName][]debt

	// Records that owe nothing, here or in the backup, stay in their batches. There can be millions.
	batches [][]byte
	decoded map[Part]*reservation

	resets map[Part]bool       // the records of quota resets
	joined map[bucketName]bool // for each bucket with such a record, whether it has the history of the live one
}

// debt is a record's part of a crdt.Owed, in tokens.
type debt struct {
	rec                *reservation
	ended, open, known int64
	pending            int64 // what this node's copy owes
}

// ReadBackup decodes batches that Save made. A record may occur in several.
func ReadBackup(r *Reservations, batches [][]byte) (*Backup, error) {
	var all []*reservation
	byID, resets, joined := map[Part]*reservation{}, map[Part]bool{}, map[bucketName]bool{}
	for _, batch := range batches {
		err := reservations.Each(batch, func(in *reservations.Reservation) {
			rec := reservation{Reservation: *in}
			if in.Request == reservations.QuotaReset {
				resets[in.ID], joined[bucketName{in.Limit, in.Key}] = true, false
			}
			if known, pending := r.owedBefore(&rec); byID[in.ID] == nil && (!rec.Known() || !rec.isFinished() || known != 0 || pending != 0) {
				byID[in.ID] = &reservation{Reservation: reservations.Reservation{ID: in.ID}}
				all = append(all, byID[in.ID])
			}
		})
		if err != nil {
			return nil, err
		}
	}
	b, now := &Backup{r: r, owing: map[bucketName][]debt{}, batches: batches, decoded: byID, resets: resets, joined: joined}, r.Wall().Unix()
	b.each(func(in *reservations.Reservation) {
		if rec := byID[in.ID]; rec != nil {
			rec.Join(in)
		}
	})
	for _, rec := range all {
		d, owed := debt{rec: rec}, rec.Net()-rec.Target(math.MaxInt64)
		if now > rec.KeptUntil() || now+restoreMargin > rec.KeptUntil() && owed != 0 {
			d.ended = owed
		} else {
			b.live, d.open = append(b.live, rec), owed
			d.known, d.pending = r.owedBefore(rec)
		}
		if of := (bucketName{rec.Limit, rec.Key}); d != (debt{rec: rec}) {
			b.owing[of] = append(b.owing[of], d)
		}
	}
	return b, nil
}

func (b *Backup) each(visit func(*reservations.Reservation)) {
	for _, batch := range b.batches {
		_ = reservations.Each(batch, visit) // ReadBackup has checked it
	}
}

// owedBefore returns what this node's copy of a record would owe without the changes that this cluster has made to it, and with them.
func (r *Reservations) owedBefore(theirs *reservation) (tokens, pending int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	ours := r.peek(theirs.ID)
	if ours == nil {
		return 0, 0
	}
	for _, s := range ours.Account() {
		if theirs.AppliedBy(s.Writer) {
			tokens += s.N - s.P
		}
	}
	if _, settled := theirs.Used(); settled {
		tokens -= ours.Target(math.MaxInt64)
	}
	return tokens, ours.Net() - ours.Target(math.MaxInt64)
}

// Owed returns what the records owe a bucket of the backup.
func (b *Backup) Owed(limit, key string, bucket *crdt.Bucket) crdt.Owed {
	var sum debt
	for _, d := range b.owing[bucketName{limit, key}] {
		switch l := b.r.Takes.Find(limit); {
		case !b.r.belongsTo(d.rec, bucket):
		case bucket.ResetAt() < d.rec.TakenAt():
			sum.ended, sum.open, sum.known = sum.ended+d.ended, sum.open+d.open, sum.known+d.known
		case l != nil && b.r.isCounted(l, key, d.rec.source()): // the backup brings a reset, which cancels the refund here
			sum.known += d.pending
		}
	}
	milli := func(tokens int64) crdt.Milli {
		return crdt.Milli(max(-crdt.MaxUsed, min(tokens, crdt.MaxUsed))) * crdt.Token
	}
	ended := min(bucket.Used(), milli(sum.ended))
	return crdt.Owed{Ended: ended, Open: min(bucket.Used()-ended, milli(sum.open)), Known: milli(sum.known)}
}

// Joined records that a bucket of the backup has the history of the live one.
func (b *Backup) Joined(limit, key string) {
	if _, hasReset := b.joined[bucketName{limit, key}]; hasReset {
		b.joined[bucketName{limit, strings.Clone(key)}] = true // the caller reuses the memory of key
	}
}

// isSeparateReset reports whether a record is of a quota reset that this cluster has also made, but in another history. The two have cleared
// different usage, so neither may be undone as a duplicate.
func (b *Backup) isSeparateReset(in *reservations.Reservation) bool {
	if in.Request != reservations.QuotaReset || b.joined[bucketName{in.Limit, in.Key}] {
		return false
	}
	b.r.mu.Lock()
	defer b.r.mu.Unlock()
	return b.r.peek(in.ID) == nil && slices.ContainsFunc(b.r.attempts(in.ID), func(ours *reservation) bool { return !b.resets[ours.ID] })
}

// Merge merges the records that have not ended. Their buckets must have been restored.
func (b *Backup) Merge() {
	for _, rec := range b.live {
		if rec.Net() != rec.Target(math.MaxInt64) || !b.isSeparateReset(&rec.Reservation) {
			b.r.join(&rec.Reservation, b.r.Wall().Unix(), true, func(uint32) {})
		}
	}
	b.each(func(in *reservations.Reservation) {
		if now := b.r.Wall().Unix(); b.decoded[in.ID] == nil && now <= in.KeptUntil() && !b.isSeparateReset(in) {
			b.r.join(in, now, true, func(uint32) {})
		}
	})
}

// Restore merges a batch that Save made for a backup. Unlike Load, it skips reservations that have ended.
func (c *Items) Restore(batch []byte) error {
	b, err := ReadBackup(c.r, [][]byte{batch})
	if err == nil {
		b.Merge()
	}
	return err
}
