package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/limiter"
)

// A settlement of a spending chain replicates only its total usage. One node then divides that among the quotas of the chain, and moves all the
// tokens in one step. In this file, callers hold mu.

// awaitsSplit reports whether the usage of a record has yet to be divided among the quotas of its spending chain. If the first quota has paid the
// whole estimate, that is needed only when the usage exceeds what it has paid.
func (r *Reservations) awaitsSplit(rec *reservation) bool {
	if rec.Split != nil {
		return rec.AwaitsSplit()
	}
	used, _ := rec.Used()
	exceedsPaid := used > rec.Net() && used > 0
	if !exceedsPaid || rec.Tagged() || rec.Apart || rec.RefundedTwice() > 0 {
		return false
	}
	l := r.Takes.Find(rec.Limit)
	return l != nil && l.Then != ""
}

// leaderVersion is a bit that the leader of strict limits sets in the version of each split (a division of usage among a chain's quotas) that it
// makes. The highest version wins a merge, so the leader's splits outrank all others.
const leaderVersion = 1 << 62

// resolveChain divides a record's usage among the quotas of its spending chain if this node may do so (see maySplit), and updates the records of the
// later quotas. It returns false if the usage still has to be divided. settledHere is true if this node has just received the settlement from the
// client.
func (r *Reservations) resolveChain(rec *reservation, now int64, settledHere bool) bool {
	if r.awaitsSplit(rec) {
		return r.trySplit(rec, now, settledHere)
	}
	if rec.Void && rec.Split != nil && !rec.isLink() {
		r.payReplacement(rec, now)
	}
	if rec.Split != nil {
		r.follow(rec, now, now < rec.lastChance(), false) // near the end of retention, a missing record may have been applied and forgotten
	}
	return true
}

// payReplacement is called for a duplicate attempt of a request, which is about to be undone. It charges the later quotas of the spending chain for
// the attempt that counts instead. That must happen before the duplicate is refunded, because a refund can stop at a usage of zero.
func (r *Reservations) payReplacement(void *reservation, now int64) {
	for _, head := range r.activeAttempts(void.ID) {
		if head.Void || !r.resolveChain(head, now, false) {
			continue
		}
		for _, id := range head.appendRelatives(nil) {
			if link := r.find(id); link != nil {
				r.pay(link, now, false)
			}
		}
	}
}

// portion is the state of one quota while a settlement's usage is being divided among the quotas of a spending chain.
type portion struct {
	reservations.Share
	limit *limiter.Limit // nil if the quota is no longer in the chain
	held  int64          // tokens of the estimate that the current bucket holds
	past  int64          // tokens of the estimate in a bucket whose window has ended, or that was reset
}

// maySplit reports whether this node may try to divide a settlement among the quotas of its spending chain. head is the first quota's record.
// Normally the owner does that, which is the node that applies the reservation's charges and refunds, or the leader does if the chain has a strict
// quota. If no strict quota is involved yet, the owner also tries when it has received the settlement itself or cannot reach a leader, because the
// ordinary quotas may cover the usage.
func (r *Reservations) maySplit(head *reservation, settledHere bool) bool {
	isStrict := r.isStrict(head) || r.hasStrictShare(head) || head.isUnpaid()
	if !r.leadsToStrict(head.Limit) && !r.hasStrictShare(head) {
		return r.answersFor(head)
	}
	if r.draft != nil || isStrict {
		return r.draft != nil
	}
	_, hasLeader := r.Takes.Coordinates()
	return (settledHere || !hasLeader) && r.answersFor(head)
}

// trySplit divides a settlement among the quotas of its spending chain, and charges their buckets. head is the first quota's record. It returns false
// if that has to wait, or is up to another node.
func (r *Reservations) trySplit(head *reservation, now int64, settledHere bool) bool {
	if !r.Takes.KnowsTime() || !r.maySplit(head, settledHere) {
		return false
	}
	portions, complete := r.portionsOf(head)
	used, _ := head.Used()
	reachesStrict := r.divide(portions, head.Key, used)
	needsLeader := reachesStrict && r.draft == nil
	needsLinks := !complete && now <= head.ID.Deadline()
	if needsLeader || needsLinks {
		return false
	}
	if head.Split != nil || portions[0].Used != used {
		split := &reservations.Split{Version: r.splitVersion(head.made())}
		if head.Split != nil {
			split.Version = max(split.Version, head.Split.Version+1)
		}
		for _, p := range portions {
			if p.Reserved+p.Used > 0 {
				split.Shares = append(split.Shares, p.Share)
			}
		}
		r.setSplit(head, split, now)
		r.follow(head, now, true, true)
	}
	for _, id := range head.appendRelatives([]Part{head.ID}) {
		if rec := r.find(id); rec != nil {
			r.pay(rec, now, true)
		}
	}
	return true
}

// splitVersion returns the version for a new split (a division of usage among a chain's quotas). The parameter made is the record's creation time in
// Unix seconds. The leader's splits have the highest versions. The others are ordered by time, and a hash of the writer ID breaks ties.
func (r *Reservations) splitVersion(made int64) uint64 {
	version := uint64(min(max(1, r.Wall().UnixMilli()-made*1000), 1<<26-1))<<16 | crdt.Mix(uint64(r.Writer), 1)&0xffff
	if r.draft != nil {
		version |= leaderVersion
	}
	return version
}

// portionsOf returns the quotas of a reservation's spending chain in order, and then former quotas of the chain that hold a part of its estimate. It
// reports whether this node has the records of all quotas with a share.
func (r *Reservations) portionsOf(head *reservation) (portions []portion, complete bool) {
	for _, l := range r.chainOf(head.Limit) {
		portions = append(portions, portion{Share: reservations.Share{Limit: l.Name}, limit: l})
	}
	for _, s := range append([]reservations.Share{{Limit: head.Limit}}, head.Split.All()...) {
		if !slices.ContainsFunc(portions, func(p portion) bool { return p.Limit == s.Limit }) {
			portions = append(portions, portion{Share: reservations.Share{Limit: s.Limit}})
		}
	}
	complete = true
	for i := range portions {
		p := &portions[i]
		rec := head
		p.Reserved = head.Cost
		if i > 0 {
			p.Reserved = head.Split.Of(p.Limit).Reserved
			rec = r.peek(linkID(head.ID, p.Limit))
		}
		switch {
		case rec == nil:
			complete = complete && p.Reserved == 0
		case p.limit != nil && r.isInWindow(p.limit.For(rec.bucketKey()), rec.made(), rec.source()) && r.isCounted(p.limit, rec.bucketKey(), rec.source()):
			p.held = max(0, rec.Net())
		default:
			p.past = rec.Cost
		}
	}
	return portions, complete
}

// divide sets the field Used of each portion, as if the estimate were released and the actual usage were then charged to the chain. It reports
// whether that charge reaches a strict quota. What a quota has reserved stays available, even if the quota has gone into debt since. If a window has
// ended, the reserved shares are filled first.
func (r *Reservations) divide(portions []portion, key string, used int64) (strict bool) {
	if slices.ContainsFunc(portions, func(p portion) bool { return p.past > 0 }) {
		for i := range portions {
			p := &portions[i]
			p.Used = min(used, p.held+p.past)
			p.held = 0
			used -= p.Used
		}
	}
	last := &portions[0]
	for i := 0; i < len(portions) && portions[i].limit != nil && used > 0; i++ {
		last = &portions[i]
		b := r.Takes.LookAt(last.limit, key)
		if level, overflows := private.Store(r.Takes).OverflowLevel(b.Limit, key); overflows {
			b.Level = level
		}
		more := used
		if !b.Limit.Unlimited {
			reserved := min(last.held, last.Reserved)
			available := (crdt.Milli(last.held)*crdt.Token + b.Level + b.Limit.Withheld).Whole()
			more = min(used, max(reserved, available))
		}
		last.Used += more
		used -= more
		strict = strict || last.limit.Strict
	}
	last.Used += used
	return strict
}
