package reserve

import (
	"math"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
)

// A restore notes in each quota what the backup's records will finally have paid, so that a later
// backup adds only the difference. It must therefore know each quota's share of a settlement, even
// if the backup was made before the split, or before a link had followed it.

// resolveChains divides the settlements that await their split, and brings all links in line with
// their heads.
func (b *Backup) resolveChains(bucketBatches [][]byte, now int64) error {
	var waiting []*reservation
	for _, d := range b.debts {
		if d.rec.isLink() {
			continue
		}
		wasWaiting := b.r.awaitsSplit(d.rec) // the merged account cannot tell, as it may have a refund twice
		b.compareWithOurs(d)
		b.followHead(d.rec, now < d.rec.lastChance()) // as in resolveChain
		if d.rec.AwaitsSplit() || wasWaiting && d.rec.Split == nil {
			waiting = append(waiting, d.rec)
		}
	}
	quotas, err := b.quotasOf(waiting, bucketBatches)
	if err != nil {
		return err
	}
	for _, head := range waiting {
		b.divide(head, quotas, now)
	}
	for _, d := range b.debts {
		if d.rec.isLink() {
			b.compareWithOurs(d)
		}
	}
	return nil
}

// followHead is Reservations.follow for the records of the backup. A missing link without usage is
// created only to undo this cluster's copy.
func (b *Backup) followHead(head *reservation, create bool) {
	for _, s := range head.Split.All() {
		if s.Limit == head.Limit {
			continue
		}
		id := linkID(head.ID, s.Limit)
		isNeeded := s.Used > 0 && create || s.Used == 0 && b.r.has(id)
		if b.decoded[id] == nil && isNeeded {
			link := b.debtOf(id).rec
			link.Request = head.Request
			link.Estimate = crdt.Estimate{Limit: s.Limit, Key: head.Key, Node: head.Node}
			link.Apply(b.r.Writer, 0)
		}
		if d := b.decoded[id]; d != nil {
			d.rec.copyShare(head)
		}
	}
}

func (r *Reservations) has(id Part) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.placeOf(id) != 0
}

// savedQuota is what the backup has of one key's quota.
type savedQuota struct {
	bucket *crdt.Bucket // of the latest window; nil if there is none
	used   int64        // confirmed tokens, without those of settlements that await their split
}

// quotasOf returns the quotas in the chains of some heads.
func (b *Backup) quotasOf(heads []*reservation, bucketBatches [][]byte) (map[bucketName]*savedQuota, error) {
	quotas := map[bucketName]*savedQuota{}
	isWaiting := map[Part]bool{}
	for _, head := range heads {
		for _, l := range b.r.chainOf(head.Limit) {
			quotas[bucketName{l.Name, head.Key}] = new(savedQuota)
			isWaiting[shareID(head, l.Name)] = true
		}
	}
	for _, batch := range bucketBatches {
		if err := readQuotas(batch, quotas); err != nil {
			return nil, err
		}
	}
	for _, d := range b.debts {
		q := quotas[bucketName{d.rec.Limit, d.rec.bucketKey()}]
		if q == nil || q.bucket == nil || !b.r.belongsTo(d.rec, q.bucket) || q.bucket.ResetAt() >= d.rec.TakenAt() {
			continue
		}
		q.used -= d.paid
		if !isWaiting[d.rec.ID] {
			q.used += d.rec.Target(math.MaxInt64)
		}
	}
	return quotas, nil
}

// readQuotas fills in those quotas whose buckets are in a batch.
func readQuotas(batch []byte, quotas map[bucketName]*savedQuota) error {
	var reader crdt.Unpacker
	if err := reader.Open(batch); err != nil || len(quotas) == 0 {
		return err
	}
	for {
		in, err := reader.Next()
		if in == nil || err != nil {
			return err
		}
		q := quotas[bucketName{in.Limit, string(in.Key)}]
		if q != nil && (q.bucket == nil || q.bucket.Gen < in.Bucket.Gen) {
			*q = savedQuota{new(in.Bucket.Clone()), in.Bucket.Used().Whole()}
		}
	}
}

// divide splits a settlement by the confirmed usage in the backup. The split gets the lowest
// possible version, so that the one which the backup's cluster makes will replace it.
func (b *Backup) divide(head *reservation, quotas map[bucketName]*savedQuota, now int64) {
	split := &reservations.Split{Version: versionOf(head.Split) + 1}
	left, _ := head.Used()
	var open []reservations.Share
	for _, l := range b.r.chainOf(head.Limit) {
		q, d := quotas[bucketName{l.Name, head.Key}], b.decoded[shareID(head, l.Name)]
		switch {
		case q == nil: // a reload has just changed the chain
		case d != nil && versionOf(d.rec.Split) > split.Version: // the link of the real split has overtaken its head
			share := d.rec.Split.Of(l.Name)
			share.Used = min(share.Used, left)
			split.Shares = append(split.Shares, share)
			left -= share.Used
			q.used += share.Used
		case q.bucket == nil && now+restoreMargin > head.KeptUntil(): // a record that has ended can only change the backup's buckets
		case l.For(head.Key).Unlimited:
			open = append(open, reservations.Share{Limit: l.Name, Used: crdt.MaxUsed})
		default:
			open = append(open, reservations.Share{Limit: l.Name, Used: max(0, l.For(head.Key).Effective().Whole()-q.used)})
		}
	}
	if len(open) == 0 {
		return
	}
	open[len(open)-1].Used = crdt.MaxUsed
	for _, share := range open {
		share.Used = min(share.Used, left)
		left -= share.Used
		quotas[bucketName{share.Limit, head.Key}].used += share.Used
		split.Shares = append(split.Shares, share)
	}
	head.JoinSplit(split)
	b.followHead(head, true)
}

func versionOf(s *reservations.Split) uint64 {
	if s == nil {
		return 0
	}
	return s.Version
}
