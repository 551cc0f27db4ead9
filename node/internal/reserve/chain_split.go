package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/estimate"
)

// A settlement of a spending chain replicates only its total usage. One node then divides that
// among the quotas of the chain, and moves all the tokens in one step. In this file, callers hold mu.

// awaitsSplit reports whether the usage of a record has yet to be divided among the quotas of its
// spending chain. For a record without shares, that is needed only when the usage exceeds what it
// has paid.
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

// leaderVersion is a bit that the leader of strict limits sets in the version of each split (a
// division of usage among a chain's quotas) that it makes. The highest version wins a merge, so the
// leader's splits outrank all others.
const leaderVersion = 1 << 62

// resolveChain divides a record's usage among the quotas of its spending chain if this node may do
// so (see maySplit), and updates the records of the later quotas. It returns false if the usage
// still has to be divided. settledHere is true if this node has just received the settlement from
// the client.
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

// payReplacement is called for a duplicate attempt of a request, which is about to be undone. It
// charges the later quotas of the spending chain for the attempt that counts instead. That must
// happen before the duplicate is refunded, because a refund can stop at a usage of zero.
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

// portion is the state of one quota while a settlement's usage is being divided among the quotas of
// a spending chain.
type portion struct {
	reservations.Share
	limit *limiter.Limit // nil if the quota is no longer in the chain
	held  int64          // tokens of the estimate that the current bucket holds
	past  int64          // tokens of the estimate in a bucket whose window has ended, or that was reset

	ended      *limiter.Limit // see endedWindow
	usedBefore int64          // the part of Used that counts in the ended window
}

// maySplit reports whether this node may try to divide a settlement among the quotas of its
// spending chain. head is the first quota's record. Normally the owner does that, which is the node
// that applies the reservation's charges and refunds, or the leader does if the chain has a strict
// quota. If no strict quota is involved yet, the owner also tries when it has received the
// settlement itself or cannot reach a leader, because the ordinary quotas may cover the usage.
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

// trySplit divides a settlement among the quotas of its spending chain, and charges their buckets.
// head is the first quota's record. It returns false if that has to wait, or is up to another node.
func (r *Reservations) trySplit(head *reservation, now int64, settledHere bool) bool {
	if !r.Takes.KnowsTime() || !r.maySplit(head, settledHere) {
		return false
	}
	portions, complete := r.portionsOf(head)
	used, _ := head.Used()
	reachesStrict := r.divide(head, portions, used)
	needsLeader := reachesStrict && r.draft == nil
	needsLinks := !complete && now <= head.ID.Deadline()
	if needsLeader || needsLinks {
		return false
	}
	isFirst := head.Split == nil || head.Split.Version == 0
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
	if isFirst {
		r.moveToEndedWindows(head, portions)
	}
	return true
}

// splitVersion returns the version for a new split (a division of usage among a chain's quotas).
// The parameter made is the record's creation time in Unix seconds. The leader's splits have the
// highest versions. The others are ordered by time, and a hash of the writer ID breaks ties.
func (r *Reservations) splitVersion(made int64) uint64 {
	version := uint64(min(max(1, r.Wall().UnixMilli()-made*1000), 1<<26-1))<<16 | crdt.Mix(uint64(r.Writer), 1)&0xffff
	if r.draft != nil {
		version |= leaderVersion
	}
	return version
}

// portionsOf returns the quotas of a reservation's spending chain in order, and then former quotas
// of the chain that hold a part of its estimate. It reports whether this node has the records of
// all quotas with a share.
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
		case p.limit != nil && r.locate(p.limit, rec) == estimate.Current:
			p.held = max(0, rec.Net())
		default:
			p.past = rec.Cost
		}
	}
	return portions, complete
}

// divide sets the field Used of each portion, as if the estimate were released and the actual usage
// were then charged to the chain. It reports whether that charge reaches a strict quota.
func (r *Reservations) divide(head *reservation, portions []portion, used int64) (strict bool) {
	byConfirmed := r.splitsByConfirmed(portions[0].limit)
	if byConfirmed {
		for i := range portions {
			portions[i].ended = r.endedWindow(head, &portions[i])
		}
	}
	hasEnded := slices.ContainsFunc(portions, func(p portion) bool { return p.ended != nil })
	if hasEnded || slices.ContainsFunc(portions, func(p portion) bool { return p.past > 0 }) {
		strict = r.divideEstimate(head, portions, used, hasEnded)
	}
	for _, p := range portions {
		used -= p.Used
	}
	last := &portions[0]
	for i := 0; i < len(portions) && portions[i].limit != nil && used > 0; i++ {
		last = &portions[i]
		more := min(used, max(0, r.room(head, last)-last.usedNow()))
		last.Used += more
		used -= more
		strict = strict || last.limit.Strict
	}
	last.Used += used
	return strict
}

// divideEstimate divides the usage up to the estimate, if some of that is no longer in a current
// bucket. After the end of a window, the confirmed usage of that window decides. After a reset or
// an edit, the shares of the estimate are filled in order.
func (r *Reservations) divideEstimate(head *reservation, portions []portion, used int64, hasEnded bool) (strict bool) {
	if hasEnded {
		used = min(used, head.estimate().Cost)
	}
	for i := 0; i < len(portions) && used > 0; i++ {
		p := &portions[i]
		switch {
		case p.ended != nil:
			p.Used = min(used, r.roomIn(p.ended, head, p))
			p.usedBefore = p.Used
		case p.limit == nil:
			p.Used = min(used, p.past)
		case hasEnded:
			p.Used = min(used, p.past+r.room(head, p))
		case p.held > 0:
			p.Used = min(used, p.held, r.room(head, p))
		default:
			p.Used = min(used, p.past)
		}
		used -= p.Used
		strict = strict || hasEnded && p.limit != nil && p.limit.Strict
	}
	return strict
}

// usedNow returns the part of Used that counts in the quota's current bucket.
func (p *portion) usedNow() int64 {
	if p.ended != nil {
		return p.Used - p.usedBefore
	}
	return max(0, p.Used-p.past)
}

// room returns how much of a settlement fits into a quota's current bucket. Unless the chain is
// split by confirmed usage, that is at least what the quota has reserved, even if it has gone into
// debt since.
func (r *Reservations) room(head *reservation, p *portion) int64 {
	b := r.Takes.LookAt(p.limit, head.Key)
	if b.Limit.Unlimited {
		return crdt.MaxUsed
	}
	level, overflows := r.Takes.Store().OverflowLevel(b.Limit, head.Key)
	if !overflows {
		level = b.Level
	}
	unconfirmed := max((crdt.Milli(p.held)*crdt.Token + level + b.Limit.Withheld).Whole(), min(p.held, p.Reserved))
	byConfirmed := r.splitsByConfirmed(r.Takes.Find(head.Limit))
	if overflows || !byConfirmed && !r.splitsByConfirmed(p.limit) {
		return unconfirmed
	}
	room := crdt.Milli(p.held)*crdt.Token + b.Limit.Base() + b.ToppedUp - b.Used
	if used, _ := head.Used(); room.Whole() < used { // otherwise the other estimates do not matter
		room += r.estimated(p.limit, head.Key, r.peek(shareID(head, p.Limit)))
	}
	if !byConfirmed { // requests that name this quota are split by confirmed usage, and may have used what was reserved
		return min(unconfirmed, room.Whole())
	}
	return room.Whole()
}
