package reserve

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
)

// restoreMargin is the minimum remaining lifetime, in seconds, of a restored record with a pending
// charge or refund, so that a node has time to apply it.
const restoreMargin = 10

// Backup holds the records of a backup that is being restored.
//
// A record whose retention has ended cannot be merged, because this cluster may have applied and
// forgotten it, and would apply it again. Instead, its pending refund is subtracted from the usage
// that its bucket restores.
type Backup struct {
	r     *Reservations
	live  []*reservation // the decoded records that Merge merges
	owing map[bucketName][]debt

	// There can be millions of records, so those with no pending charge or refund, in this cluster
	// or in the backup, stay encoded in Backup.batches. The others are in Backup.decoded.
	batches [][]byte
	decoded map[Part]*debt
	debts   []*debt // the values of decoded, in the order of the backup

	resets map[Part]bool       // the records of quota resets
	joined map[bucketName]bool // for each bucket with such a record, whether Joined was called

	charges map[bucketName]int64 // for each sliding window, the tokens that ended records have yet to charge
}

// debt is what one record has yet to refund to its bucket, in tokens. See crdt.Owed for the fields
// ended, open and known.
type debt struct {
	rec                *reservation
	ended, open, known int64
	paid               int64 // what the backup's bucket has paid for the record
	pending            int64 // what this node's copy of the record has yet to refund
}

// ReadBackup decodes batches that Save has made. A record may occur in several batches.
func ReadBackup(r *Reservations, batches [][]byte) (*Backup, error) {
	return r.ReadBackupWithBuckets(batches, nil)
}

// ReadBackupWithBuckets is like ReadBackup, and also takes the backup's batches of buckets, by
// which it divides the settlements of spending chains. The backup's plans and top-ups must have
// been restored.
func (r *Reservations) ReadBackupWithBuckets(batches, buckets [][]byte) (*Backup, error) {
	b := &Backup{
		r: r, batches: batches, owing: map[bucketName][]debt{}, decoded: map[Part]*debt{},
		resets: map[Part]bool{}, joined: map[bucketName]bool{}, charges: map[bucketName]int64{},
	}
	if err := b.decode(); err != nil {
		return nil, err
	}
	now := r.Wall().Unix()
	if err := b.resolveChains(buckets, now); err != nil {
		return nil, err
	}
	for _, d := range b.debts {
		rec := d.rec
		owed := d.paid - rec.Target(math.MaxInt64)
		if now > rec.KeptUntil() || now+restoreMargin > rec.KeptUntil() && owed != 0 {
			*d = debt{rec: rec, paid: d.paid, ended: owed}
		} else {
			b.live = append(b.live, rec)
			d.open = owed
		}
		if owed != 0 || d.known != 0 || d.pending != 0 {
			of := bucketName{rec.Limit, rec.bucketKey()}
			b.owing[of] = append(b.owing[of], *d)
		}
	}
	return b, nil
}

// decode decodes the records that may have a pending charge or refund, together with the rest of
// their spending chains.
func (b *Backup) decode() error {
	wanted := map[Part]bool{} // a link is represented by its head
	missingLinks := map[Part]int{}
	headID := func(rec *reservation) Part {
		if rec.isLink() {
			return linkID(rec.ID, rec.Limit)
		}
		return rec.ID
	}
	for _, batch := range b.batches {
		err := reservations.Each(batch, func(in *reservations.Reservation) {
			rec := reservation{Reservation: *in}
			if in.Request == reservations.QuotaReset {
				b.resets[in.ID] = true
				b.joined[bucketName{in.Limit, in.Key}] = false
			}
			if b.r.mayOwe(&rec) {
				wanted[headID(&rec)] = true
			}
			if rec.isLink() {
				missingLinks[headID(&rec)]--
			} else if links := len(rec.appendRelatives(nil)); links > 0 {
				missingLinks[in.ID] += links
			}
		})
		if err != nil {
			return err
		}
	}
	b.each(func(in *reservations.Reservation) {
		if head := headID(&reservation{Reservation: *in}); wanted[head] || missingLinks[head] != 0 {
			d := b.debtOf(in.ID)
			d.rec.Join(in)
			d.paid = d.rec.Net()
		}
	})
	return nil
}

// debtOf returns the entry of a decoded record, which it adds if necessary.
func (b *Backup) debtOf(id Part) *debt {
	if b.decoded[id] == nil {
		b.decoded[id] = &debt{rec: &reservation{Reservation: reservations.Reservation{ID: id}}}
		b.debts = append(b.debts, b.decoded[id])
	}
	return b.decoded[id]
}

func (b *Backup) each(visit func(*reservations.Reservation)) {
	for _, batch := range b.batches {
		_ = reservations.Each(batch, visit) // ReadBackup has checked it
	}
}

// mayOwe reports whether a backup's record may have a pending charge or refund, in the backup or
// once it is merged.
func (r *Reservations) mayOwe(theirs *reservation) bool {
	if !theirs.Known() || !theirs.isFinished() {
		return true
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	ours := r.peek(theirs.ID)
	if ours == nil {
		return false
	}
	known, pending := owedBefore(ours, theirs)
	return known != 0 || pending != 0 || versionOf(ours.Split) != versionOf(theirs.Split)
}

// compareWithOurs completes a debt from this node's copy of its record. A settled record is merged
// with that copy, because the usage that the restore notes must be the one that the record will
// have here.
func (b *Backup) compareWithOurs(d *debt) {
	b.r.mu.Lock()
	defer b.r.mu.Unlock()
	ours := b.r.peek(d.rec.ID)
	if ours == nil {
		return
	}
	d.known, d.pending = owedBefore(ours, d.rec)
	if _, settled := d.rec.Used(); settled && d.rec.Known() {
		d.rec.Join(&ours.Reservation)
	}
}

// owedBefore compares this node's copy of a record with that of a backup. The first result is what
// this node's copy would have to refund to its bucket without the changes that this cluster has
// made to it, and the second is what it has to refund with them.
func owedBefore(ours, theirs *reservation) (tokens, pending int64) {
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

// Owed returns what the backup's records have yet to refund to one of its buckets. It must be
// called before that bucket is restored, and also prepares the records for Merge (see orderAfter),
// and the bucket if it is a sliding window (see correctCells).
func (b *Backup) Owed(limit, key string, bucket *crdt.Bucket) crdt.Owed {
	debts := b.owing[bucketName{limit, key}]
	if len(debts) == 0 {
		return crdt.Owed{}
	}
	var sum debt
	resetAt := b.resetInOtherHistory(limit, key, bucket)
	for _, d := range debts {
		l := b.r.Takes.Find(limit)
		switch {
		case !b.r.belongsTo(d.rec, bucket):
		case bucket.ResetAt() < d.rec.TakenAt():
			if b.orderAfter(resetAt, d.rec) {
				d.known = max(0, d.open) // cancels d.open, so the cleared estimate is neither added again nor subtracted from newer usage
			}
			if bucket.HasCells() {
				b.correctCells(l, bucket, &d)
			}
			sum.ended += d.ended
			sum.open += d.open
			sum.known += d.known
		case l != nil && b.r.isCounted(l, key, d.rec.source()): // the backup brings a reset, which cancels the refund here
			sum.known += d.pending
		}
	}
	ended := min(bucket.Used(), toMilli(sum.ended))
	return crdt.Owed{Ended: ended, Open: min(bucket.Used()-ended, toMilli(sum.open)), Known: toMilli(sum.known)}
}

func toMilli(tokens int64) crdt.Milli {
	return crdt.Milli(max(-crdt.MaxUsed, min(tokens, crdt.MaxUsed))) * crdt.Token
}

// correctCells applies a debt to a sliding window of the backup, unless the record will do that
// after Merge. The sums in crdt.Owed correct only the window's token bucket, because each estimate
// has to leave the cell of its own take. l may be nil.
func (b *Backup) correctCells(l *limiter.Limit, bucket *crdt.Bucket, d *debt) {
	if l != nil {
		name := bucketName{d.rec.Limit, d.rec.bucketKey()}
		_, live := b.r.Takes.CopyBucket(l, name.key)
		if d.ended < 0 && !live.HasHistoryOf(bucket) { // otherwise this cluster, or an earlier restore, has made the charge
			b.charges[name] -= d.ended
		}
		if d.open > 0 && live.ResetAt() >= d.rec.TakenAt() { // the reset blocks the refund, and orderAfter would lose the take's cell
			d.ended, d.open = d.open, 0
		}
	}
	if d.ended > 0 {
		bucket.OmitTake(crdt.PastTake{At: time.UnixMilli(d.rec.TakenAt()), Amount: toMilli(d.ended)})
	}
}

// resetInOtherHistory returns when this cluster last reset the quota to which a bucket of the
// backup will be added, in Unix milliseconds. It returns 0 if there was no reset, or if the two
// buckets have the same history and will be merged.
func (b *Backup) resetInOtherHistory(limit, key string, bucket *crdt.Bucket) int64 {
	l := b.r.Takes.Find(limit)
	if l == nil || l.Window == crdt.NoWindow || l.Holding(bucket.Gen) == nil {
		return 0
	}
	_, live := b.r.Takes.CopyBucket(l.Holding(bucket.Gen), key)
	if live.HasHistoryOf(bucket) {
		return 0
	}
	return live.ResetAt()
}

// orderAfter orders another cluster's record against a reset in this cluster, and reports whether
// the reset has cleared its estimate. That depends on when the estimate arrived here, and not on
// when it was taken. So a record that is new here is dated after the reset, which would otherwise
// block its refund.
func (b *Backup) orderAfter(resetAt int64, theirs *reservation) (isCleared bool) {
	b.r.mu.Lock()
	defer b.r.mu.Unlock()
	if ours := b.r.peek(theirs.ID); ours != nil && ours.Known() {
		return ours.TakenAt() <= resetAt
	}
	theirs.SetTakenAt(resetAt + 1)
	return false
}

// Joined records that a bucket of the backup shares its history with the live bucket of the same
// limit and key.
func (b *Backup) Joined(limit, key string) {
	if _, hasReset := b.joined[bucketName{limit, key}]; hasReset {
		b.joined[bucketName{limit, strings.Clone(key)}] = true // the caller reuses the memory of key
	}
}

// isSeparateReset reports whether a record is a quota reset that this cluster has also made with
// the same idempotency key, but in a bucket with an unrelated history. The two resets have cleared
// different usage, so neither may be undone as a duplicate.
func (b *Backup) isSeparateReset(in *reservations.Reservation) bool {
	if in.Request != reservations.QuotaReset || b.joined[bucketName{in.Limit, in.Key}] {
		return false
	}
	b.r.mu.Lock()
	defer b.r.mu.Unlock()
	return b.r.peek(in.ID) == nil && slices.ContainsFunc(b.r.attempts(in.ID), func(ours *reservation) bool { return !b.resets[ours.ID] })
}

// Merge merges the records that have not ended, and charges sliding windows for those that have.
// Their buckets must have been restored.
func (b *Backup) Merge() {
	for name, tokens := range b.charges {
		b.r.Takes.AdjustAt(b.r.Takes.Find(name.limit), name.key, tokens)
	}
	for _, rec := range b.live {
		if rec.Net() != rec.Target(math.MaxInt64) || !b.isSeparateReset(&rec.Reservation) {
			b.r.join(&rec.Reservation, b.r.Wall().Unix(), true, func(uint32) {})
		}
	}
	b.each(func(in *reservations.Reservation) {
		now := b.r.Wall().Unix()
		if b.decoded[in.ID] == nil && now <= in.KeptUntil() && !b.isSeparateReset(in) {
			b.r.join(in, now, true, func(uint32) {})
		}
	})
}

// Restore merges a batch that Save made for a backup. Unlike Load, it skips reservations that have
// ended.
func (c *Items) Restore(batch []byte) error {
	b, err := ReadBackup(c.r, [][]byte{batch})
	if err == nil {
		b.Merge()
	}
	return err
}
