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

// termShift is the position of the coordinator's term in the version of a split.
const termShift = 42

// isProvisional reports whether a node without a coordinator has put usage on a strict quota. Its balances may have been out of date, so the
// coordinator divides that usage again.
func (r *Reservations) isProvisional(rec *reservation) bool {
	s := rec.Split
	return s != nil && !s.Link && !rec.Void && s.Version > 0 && s.Version>>termShift == 0 && rec.Request != reservations.Take && r.hasStrictShare(rec)
}

// resolveChain divides a record's usage if that is up to this node, and updates its links. It returns false if the record has to wait.
// settledHere says that the settlement has just arrived from its caller.
func (r *Reservations) resolveChain(rec *reservation, now int64, settledHere bool) bool {
	if r.awaitsSplit(rec) {
		return r.trySplit(rec, now, settledHere)
	}
	if r.isProvisional(rec) && now < rec.lastChance() {
		if coordinates, _ := r.Takes.Coordinates(); coordinates {
			return r.trySplit(rec, now, false)
		}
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

// trySplit leaves a chain with a strict quota to the coordinator, unless there is none, or the owner's own settlement does not reach that quota.
func (r *Reservations) trySplit(head *reservation, now int64, settledHere bool) bool {
	coordinates, available := r.Takes.Coordinates()
	isCoordinated := available && (r.leadsToStrict(head.Limit) || r.hasStrictShare(head))
	if isCoordinated && !coordinates && (!settledHere || r.hasStrictShare(head)) || !r.Takes.KnowsTime() {
		return false
	}
	if (!isCoordinated || !coordinates) && (!r.answersFor(head) || r.isStrict(head) && now > head.KeptUntil()) {
		return false
	}
	portions, complete := r.portionsOf(head)
	used, _ := head.Used()
	if strict := r.divide(portions, head.Key, used); strict && isCoordinated && !coordinates || !complete && now <= head.ID.Deadline() {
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
			r.pay(rec, now, !r.isStrict(rec) || rec.Target(now) > rec.Net())
		}
	}
	return true
}

// splitVersion orders splits by the coordinator's term, and then by time. The writer breaks a tie.
func (r *Reservations) splitVersion(made int64) uint64 {
	version := uint64(min(max(1, r.Wall().UnixMilli()-made*1000), 1<<26-1))<<16 | crdt.Mix(uint64(r.Writer), 1)&0xffff
	if coordinates, _ := r.Takes.Coordinates(); coordinates {
		version |= min(r.term+1, 1<<20) << termShift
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
		if p.Reserved = head.Cost; i > 0 {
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

// restOf returns what is left of a head's estimate after some usage, which empties its shares in order: the first quota's share, and a split
// unless that is all. A share that its bucket no longer holds, as after the end of a window, is divided like a charge from its quota on.
func (r *Reservations) restOf(head *reservation, used int64) (own int64, rest *reservations.Split) {
	if l := r.Takes.Find(head.Limit); head.Split == nil && (l == nil || l.Then == "" || head.Apart) {
		return max(0, head.Cost-used), nil
	}
	rest = new(reservations.Split)
	portions, complete := r.portionsOf(head)
	var unplaced int64
	for _, p := range portions {
		left := max(0, p.Reserved-used)
		used = max(0, used-p.Reserved)
		if p.limit != nil && p.held == 0 && (complete || p.past > 0) {
			left, unplaced = 0, unplaced+left
		}
		if unplaced > 0 && p.limit != nil {
			fits := unplaced
			if b := r.Takes.LookAt(p.limit, head.Key); p.limit.Then != "" && !b.Limit.Unlimited {
				fits = min(fits, max(0, (b.Level+b.Limit.Withheld).Whole()))
			}
			left, unplaced = left+fits, unplaced-fits
		}
		if p.Limit == head.Limit {
			own = left
		}
		if left > 0 && r.Takes.Find(p.Limit) != nil {
			rest.Shares = append(rest.Shares, reservations.Share{Limit: p.Limit, Reserved: left})
		}
	}
	if rest.Total().Reserved == rest.Of(head.Limit).Reserved {
		return own, nil
	}
	return own, rest
}
