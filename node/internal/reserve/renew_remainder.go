package reserve

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/estimate"
)

// A renewal reserves the unused remainder of an estimate again, normally in the current bucket. If
// a config edit has set the estimate's bucket aside (keeping it only in case of a revert), the
// remainder stays in that bucket instead. The call then counts as it would without the renewal, and
// reverting the edit restores all of its usage. In this file, callers hold mu.

// remainder is one limit's share of a renewed estimate.
type remainder struct {
	limit  string
	tokens int64        // to reserve again
	used   int64        // tokens of the old share that were used
	old    *reservation // the record of the old share, or nil
	aside  bool         // see staysAside
	from   source       // where and when the new estimate was taken; set by chargeRemainder
}

// remainders returns what is left of each quota's share of an estimate, after the used tokens have
// emptied the shares in the order of the spending chain. head is the record of the first quota,
// whose share comes first. If a bucket no longer holds its share, as after the end of a window,
// that share is divided again like a charge, starting at its own quota.
func (r *Reservations) remainders(head *reservation, used int64) []remainder {
	l := r.Takes.Find(head.Limit)
	isChain := l != nil && l.Then != "" && !head.Apart
	if head.Split == nil && !isChain {
		return []remainder{{limit: head.Limit, tokens: max(0, head.Cost-used), used: used, old: head, aside: r.staysAside(head)}}
	}
	var all []remainder
	var unassigned int64
	portions, complete := r.portionsOf(head)
	for _, p := range portions {
		rest := remainder{limit: p.Limit, tokens: max(0, p.Reserved-used), used: min(used, p.Reserved), old: r.shareRecord(head, p.Limit)}
		rest.aside = r.staysAside(rest.old)
		used -= rest.used
		if p.limit != nil {
			isReleased := p.held == 0 && (complete || p.past > 0)
			if isReleased && !rest.aside {
				unassigned += rest.tokens
				rest.tokens = 0
			}
			if unassigned > 0 {
				fits := r.fitting(p.limit, head.Key, unassigned)
				rest.tokens += fits
				unassigned -= fits
			}
		}
		if p.Limit == head.Limit || rest.tokens > 0 && r.Takes.Find(p.Limit) != nil {
			all = append(all, rest)
		}
	}
	return all
}

// shareRecord returns the record that holds a limit's share of a spending chain's estimate, or nil.
// head is the record of the chain's first quota.
func (r *Reservations) shareRecord(head *reservation, limit string) *reservation {
	if limit == head.Limit {
		return head
	}
	return r.find(linkID(head.ID, limit))
}

// fitting returns how many of the given tokens a quota of a chain can pay. The last quota of a
// chain, or an unlimited one, pays all of them.
func (r *Reservations) fitting(l *limiter.Limit, key string, tokens int64) int64 {
	b := r.Takes.LookAt(l, key)
	if l.Then == "" || b.Limit.Unlimited {
		return tokens
	}
	return min(tokens, max(0, (b.Level+b.Limit.Withheld).Whole()))
}

// staysAside reports whether the bucket that holds an estimate is out of use because of a config
// edit, and is only kept for a revert. The end of a window does not count. rec may be nil.
func (r *Reservations) staysAside(rec *reservation) bool {
	if rec == nil || rec.Apart {
		return false
	}
	l := r.Takes.Find(rec.Limit)
	return l == nil || r.locate(l, rec) == estimate.SetAside
}

// reserveRemainder creates the records that continue a part under a new ID, and charges their buckets.
func (r *Reservations) reserveRemainder(p *part, id Part, now int64) {
	all := r.remainders(p.rec, p.used)
	e := p.rec.Estimate
	e.Node = r.Node
	head := r.getOrCreate(id, reservations.Reserve, now)
	for i := range all {
		r.chargeRemainder(&all[i], p.rec, now)
	}
	e.Cost = all[0].tokens
	r.begin(head, now, all[0].from, e)
	head.limit, head.fresh = p.reservedOn, true
	r.places[head.place].charged = !e.Apart
	links := slices.DeleteFunc(all[1:], func(rest remainder) bool { return rest.tokens == 0 }) // a share is 0 if an overflow bucket was full
	awaitsDivision := e.Cost > 0 && !e.Apart && r.splitsByConfirmed(r.Takes.Find(e.Limit))
	if len(links) == 0 && !awaitsDivision {
		return
	}
	split := new(reservations.Split)
	for _, rest := range all[:1+len(links)] {
		if rest.tokens > 0 {
			split.Shares = append(split.Shares, reservations.Share{Limit: rest.limit, Reserved: rest.tokens})
		}
	}
	r.setSplit(head, split, now)
	for _, rest := range links {
		link := r.getOrCreate(linkID(id, rest.limit), reservations.Reserve, now)
		link.Estimate = crdt.Estimate{Limit: rest.limit, Key: e.Key, Node: e.Node, Cost: rest.tokens}
		link.copyShare(head)
		r.open(link, rest.from, rest.tokens, now)
	}
}

// chargeRemainder charges the bucket for a new estimate, and sets its source. head is the part that
// is being renewed. If the charge goes to an overflow bucket, which has no debt, it lowers the
// remainder to what fits.
func (r *Reservations) chargeRemainder(rest *remainder, head *reservation, now int64) {
	l := r.Takes.Find(rest.limit)
	if rest.aside {
		carried := r.carryOver(*rest)
		if uncovered := rest.tokens - carried; uncovered > 0 { // the old estimate has expired
			r.adjust(l, rest.old, uncovered, uncovered)
		}
		rest.from = rest.old.source()
		return
	}
	rest.from = r.sourceOf(l, head.Key, now)
	if head.Apart || r.keepInOverflow(l, rest) {
		return
	}
	var carried int64
	if r.isHeldWithoutDebt(l, rest.old) { // such a bucket cannot go into debt, so it would drop a part of the charge
		carried = r.carryOver(*rest)
	}
	fitted, overflowed := r.Takes.AdjustAt(l, head.Key, rest.tokens-carried)
	if overflowed {
		rest.tokens, rest.from.overflow = fitted, true
	}
}

// keepInOverflow leaves a remainder in the overflow bucket that holds the old estimate. It returns
// false if there is no such bucket. l may be nil.
func (r *Reservations) keepInOverflow(l *limiter.Limit, rest *remainder) bool {
	old := rest.old
	if l == nil || old == nil || !old.inOverflow() {
		return false
	}
	key := old.bucketKey()
	if r.locate(l, old) != estimate.Current {
		return false
	}
	carried := r.carryOver(*rest)
	if carried == 0 { // the old estimate has expired
		return false
	}
	if l.Sliding > 0 { // move the tokens to the time of the renewal
		old.refunds.TakenAt = old.TakenAt()
		r.Takes.Refund(l, key, carried, &old.refunds)
		carried = 0
	}
	fitted, _ := r.Takes.AdjustAt(l, key, rest.tokens-carried)
	rest.tokens, rest.from.overflow = carried+fitted, true
	return true
}

// isHeldWithoutDebt reports whether a ban, or a token bucket in shadow mode, holds an estimate.
// Both arguments may be nil.
func (r *Reservations) isHeldWithoutDebt(l *limiter.Limit, rec *reservation) bool {
	if l == nil || rec == nil {
		return false
	}
	hasNoDebt := l.CountWhen != nil || l.Shadow && l.Window == crdt.NoWindow
	return hasNoDebt && r.locate(l, rec) == estimate.Current
}

// carryOver subtracts a remainder from what its old record has paid, without crediting the bucket,
// so that the new record can take those tokens over. It returns how many tokens of the remainder
// the old record still held.
func (r *Reservations) carryOver(rest remainder) int64 {
	tokens := min(rest.tokens, rest.old.Net()-rest.used)
	if tokens <= 0 || !rest.old.Apply(r.Writer, -tokens) {
		return 0
	}
	r.touch(rest.old, false)
	r.note(rest.old, r.local())
	return tokens
}
