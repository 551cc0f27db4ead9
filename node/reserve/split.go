package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// A settlement replicates only its total. One node then divides it among the quotas of the chain, and moves all the tokens in one step.
// In this file, callers hold mu.

// awaitsSplit reports whether the usage of a record has yet to be divided. A plain record needs that if its usage exceeds what it has paid.
func (r *Reservations) awaitsSplit(rec *reservation) bool {
	if rec.Split != nil {
		return rec.AwaitsSplit()
	}
	if used, _ := rec.Used(); used <= rec.Net() || used <= 0 || rec.Tagged() || rec.Apart || rec.RefundedTwice() > 0 {
		return false
	}
	l := r.Takes.Find(rec.Limit)
	return l != nil && l.Then != ""
}

// leaderVersion is set in the version of a split that the leader of strict limits has made.
const leaderVersion = 1 << 62

// resolveChain divides a record's usage if that is up to this node, and updates its links. It returns false if the record has to wait.
// settledHere says that the settlement has just arrived from its caller.
func (r *Reservations) resolveChain(rec *reservation, now int64, settledHere bool) bool {
	if r.awaitsSplit(rec) {
		return r.trySplit(rec, now, settledHere)
	}
	if rec.Void && rec.Split != nil && !rec.isLink() {
		r.payReplacement(rec, now)
	}
	if rec.Split != nil {
		r.follow(rec, now, now < rec.lastChance(), false) // later, a missing link may have been forgotten
	}
	return true
}

// payReplacement charges the links of the attempt that has made a head void. That comes first, because a refund can stop at a usage of zero.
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

// portion is one quota while usage is divided.
type portion struct {
	reservations.Share
	limit *limiter.Limit // nil: it has left the chain
	held  int64          // of the estimate, in the current bucket
	past  int64          // of the estimate, in a bucket that has ended, or was reset
}

// maySplit reports whether this table may try to divide a head's usage. The leader does that for a chain with a strict quota. The owner tries
// if it has the settlement first, or reaches no leader, because the ordinary quotas may cover it.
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

// trySplit divides a head's usage and pays the shares. It returns false if that has to wait, or is up to another node.
func (r *Reservations) trySplit(head *reservation, now int64, settledHere bool) bool {
	if !r.Takes.KnowsTime() || !r.maySplit(head, settledHere) {
		return false
	}
	portions, complete := r.portionsOf(head)
	used, _ := head.Used()
	if strict := r.divide(portions, head.Key, used); strict && r.draft == nil || !complete && now <= head.ID.Deadline() {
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

// splitVersion puts the leader's splits last, and orders the others by time. The writer breaks a tie.
func (r *Reservations) splitVersion(made int64) uint64 {
	version := uint64(min(max(1, r.Wall().UnixMilli()-made*1000), 1<<26-1))<<16 | crdt.Mix(uint64(r.Writer), 1)&0xffff
	if r.draft != nil {
		version |= leaderVersion
	}
	return version
}

// portionsOf returns the quotas of a head's chain in order, and then others that hold a part of its estimate. It reports whether all links are known.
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
		p, rec := &portions[i], head
		p.Reserved = head.Cost
		if i > 0 {
			p.Reserved, rec = head.Split.Of(p.Limit).Reserved, r.peek(linkID(head.ID, p.Limit))
		}
		switch {
		case rec == nil:
			complete = complete && p.Reserved == 0
		case p.limit != nil && r.isInWindow(p.limit.For(rec.Key), rec.made(), rec.source()) && r.isCounted(p.limit, rec.Key, rec.source()):
			p.held = max(0, rec.Net())
		default:
			p.past = rec.Cost
		}
	}
	return portions, complete
}

// divide splits usage like a charge after the release of the estimate, and reports whether that reaches a strict quota. What a quota has reserved is
// available even if the quota is in debt by now. If a window has ended, the reserved parts are filled first.
func (r *Reservations) divide(portions []portion, key string, used int64) (strict bool) {
	if slices.ContainsFunc(portions, func(p portion) bool { return p.past > 0 }) {
		for i := range portions {
			p := &portions[i]
			p.Used, p.held = min(used, p.held+p.past), 0
			used -= p.Used
		}
	}
	last := &portions[0]
	for i := 0; i < len(portions) && portions[i].limit != nil && used > 0; i++ {
		last = &portions[i]
		b, more := r.Takes.LookAt(last.limit, key), used
		if !b.Limit.Unlimited {
			more = min(used, max(min(last.held, last.Reserved), (crdt.Milli(last.held)*crdt.Token+b.Level+b.Limit.Withheld).Whole()))
		}
		last.Used, used, strict = last.Used+more, used-more, strict || last.limit.Strict
	}
	last.Used += used
	return strict
}
