package reserve

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/limiter"
)

// A renewal reserves the unused remainder of an estimate again, normally in the current bucket. An estimate that a config edit has set aside
// stays there instead. The call then counts as it would without the renewal, and a revert brings back all of it. In this file, callers hold mu.

// remainder is one limit's share of a renewed estimate.
type remainder struct {
	limit  string
	tokens int64
	used   int64        // of the old share
	old    *reservation // the record of the old share, or nil
	aside  bool         // see staysAside
}

// remainders returns what is left of a head's estimate after some usage, which empties its shares in order. The head's own limit is first.
// A share that its bucket no longer holds, as after the end of a window, is divided like a charge from its quota on.
func (r *Reservations) remainders(head *reservation, used int64) []remainder {
	l := r.Takes.Find(head.Limit)
	isChain := l != nil && l.Then != "" && !head.Apart
	if head.Split == nil && !isChain {
		return []remainder{{limit: head.Limit, tokens: max(0, head.Cost-used), used: used, old: head, aside: r.staysAside(head)}}
	}
	var all []remainder
	var unplaced int64
	portions, complete := r.portionsOf(head)
	for _, p := range portions {
		rest := remainder{limit: p.Limit, tokens: max(0, p.Reserved-used), used: min(used, p.Reserved), old: r.shareRecord(head, p.Limit)}
		rest.aside = r.staysAside(rest.old)
		used -= rest.used
		if p.limit != nil {
			isReleased := p.held == 0 && (complete || p.past > 0)
			if isReleased && !rest.aside {
				unplaced += rest.tokens
				rest.tokens = 0
			}
			if unplaced > 0 {
				fits := r.fitting(p.limit, head.Key, unplaced)
				rest.tokens += fits
				unplaced -= fits
			}
		}
		if p.Limit == head.Limit || rest.tokens > 0 && r.Takes.Find(p.Limit) != nil {
			all = append(all, rest)
		}
	}
	return all
}

// shareRecord returns the head or the link that holds a limit's share, or nil.
func (r *Reservations) shareRecord(head *reservation, limit string) *reservation {
	if limit == head.Limit {
		return head
	}
	return r.find(linkID(head.ID, limit))
}

// fitting returns how many of some tokens a quota of a chain can pay. The last quota pays all.
func (r *Reservations) fitting(l *limiter.Limit, key string, tokens int64) int64 {
	b := r.Takes.LookAt(l, key)
	if l.Then == "" || b.Limit.Unlimited {
		return tokens
	}
	return min(tokens, max(0, (b.Level+b.Limit.Withheld).Whole()))
}

// staysAside reports whether an edit has set aside the bucket that holds an estimate. The end of a window does not count. rec may be nil.
func (r *Reservations) staysAside(rec *reservation) bool {
	if rec == nil || rec.Apart {
		return false
	}
	l, from := r.Takes.Find(rec.Limit), rec.source()
	switch {
	case l == nil || l.Stored(rec.Key) != rec.Key:
		return true
	case l.Window == crdt.NoWindow:
		return r.isSetAside(l, from)
	case r.isInWindow(l.For(rec.Key), rec.made(), from):
		return r.isSetAside(l, from)
	}
	start, _ := l.Interval().Around(time.UnixMilli(from.takenAt), l.Start().Location())
	return from.counter != 0 && from.counter != crdt.Generation(start)
}

// reserveRemainder creates the records that continue a part under a new ID, and charges their buckets.
func (r *Reservations) reserveRemainder(p *part, id Part, now int64) {
	all := r.remainders(p.rec, p.used)
	e := p.rec.Estimate
	e.Node, e.Cost = r.Node, all[0].tokens
	head := r.getOrCreate(id, reservations.Reserve, now)
	r.begin(head, now, r.chargeRemainder(all[0], e, now), e)
	head.limit, head.fresh = p.reservedOn, true
	r.places[head.place].charged = !e.Apart
	if len(all) == 1 {
		return
	}
	split := new(reservations.Split)
	for _, rest := range all {
		if rest.tokens > 0 {
			split.Shares = append(split.Shares, reservations.Share{Limit: rest.limit, Reserved: rest.tokens})
		}
	}
	r.setSplit(head, split, now)
	for _, rest := range all[1:] {
		link := r.getOrCreate(linkID(id, rest.limit), reservations.Reserve, now)
		link.Estimate = crdt.Estimate{Limit: rest.limit, Key: e.Key, Node: e.Node, Cost: rest.tokens}
		link.copyShare(head)
		r.open(link, r.chargeRemainder(rest, link.Estimate, now), rest.tokens, now)
	}
}

// chargeRemainder charges the bucket for a new estimate, and returns its source.
func (r *Reservations) chargeRemainder(rest remainder, e crdt.Estimate, now int64) source {
	if rest.aside {
		if uncovered := rest.tokens - r.carryOver(rest); uncovered > 0 { // the old estimate has expired
			r.adjust(r.Takes.Find(e.Limit), rest.old, uncovered, uncovered)
		}
		return rest.old.source()
	}
	l := r.Takes.Find(e.Limit)
	from := r.sourceOf(l, e.Key, now)
	if e.Apart {
		return from
	}
	if r.isInShadowBucket(l, rest.old) { // it has no debt, so it would drop a part of the charge
		e.Cost -= r.carryOver(rest)
	}
	r.Takes.Adjust(e.Limit, e.Key, e.Cost)
	return from
}

// isInShadowBucket reports whether a token bucket in shadow mode holds an estimate. Both arguments may be nil.
func (r *Reservations) isInShadowBucket(l *limiter.Limit, rec *reservation) bool {
	if l == nil || rec == nil || !l.Shadow || l.Window != crdt.NoWindow {
		return false
	}
	return rec.made() >= l.Start().Unix() && r.isCounted(l, rec.Key, rec.source())
}

// carryOver releases a remainder from its old record without crediting the bucket, and returns how many tokens that record still held of it.
func (r *Reservations) carryOver(rest remainder) int64 {
	tokens := min(rest.tokens, rest.old.Net()-rest.used)
	if tokens <= 0 || !rest.old.Apply(r.Writer, -tokens) {
		return 0
	}
	r.touch(rest.old, false)
	r.note(rest.old, r.local())
	return tokens
}
