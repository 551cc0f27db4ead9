package reserve

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
)

// A request that spends later quotas of a chain is recorded as a head, for the first quota, and a
// link for each later one: see reservations.Split. Clients, groups and idempotency keys refer only
// to the head, and the links are updated from it. A take or charge that the first quota covers has
// a plain record. In this file, callers hold mu.

// linkID turns the ID of a head into that of a quota's link, and back.
func linkID(id Part, limit string) Part { return xorLimit(id, "then "+limit) }

// shareID returns the ID of the record that has a quota's share of a head.
func shareID(head *reservation, limit string) Part {
	if limit == head.Limit {
		return head.ID
	}
	return linkID(head.ID, limit)
}

func (rec *reservation) isLink() bool { return rec.Split != nil && rec.Split.Link }

// estimate returns the estimate that the caller has requested. For the first record of a spending
// chain, its Cost includes the shares of the later quotas.
func (rec *reservation) estimate() crdt.Estimate {
	e := rec.Estimate
	e.Apart = e.Apart || rec.inOverflow() // callers read Apart as "the key's own bucket has not paid"
	e.Cost = max(e.Cost, rec.Split.Total().Reserved)
	return e
}

// appendRelatives appends the IDs of the other records in a spending chain: those of the later
// quotas (the links) if rec is the first quota's record (the head), and the head's if rec is a link.
func (rec *reservation) appendRelatives(parts []Part) []Part {
	for _, s := range rec.Split.All() {
		if rec.isLink() || s.Limit != rec.Limit {
			parts = append(parts, linkID(rec.ID, s.Limit))
		}
	}
	return parts
}

// headOf returns the record of a spending chain's first quota (the head), given that of a later
// quota (a link). It returns nil if the head is missing or rec is not a link. As with peek, the
// result is read-only and short-lived.
func (r *Reservations) headOf(rec *reservation) *reservation {
	if !rec.isLink() {
		return nil
	}
	return r.peek(linkID(rec.ID, rec.Limit))
}

func (r *Reservations) withRelatives(parts []Part) []Part {
	all := slices.Clip(parts)
	for _, id := range parts {
		if rec := r.peek(id); rec != nil {
			all = rec.appendRelatives(all)
		}
	}
	return all
}

// chainOf returns a limit and the quotas that follow it in its spending chain. It returns nil if
// there is no limit with that name.
func (r *Reservations) chainOf(limit string) []*limiter.Limit {
	set := r.Takes.InForce()
	if l := set.Find(limit); l != nil {
		return set.AppendChain(nil, l)
	}
	return nil
}

// leadsToStrict reports whether a limit, or a quota that follows it in its chain, is strict.
func (r *Reservations) leadsToStrict(limit string) bool {
	return slices.ContainsFunc(r.chainOf(limit), func(l *limiter.Limit) bool { return l.Strict })
}

func (r *Reservations) hasStrictShare(rec *reservation) bool {
	return slices.ContainsFunc(rec.Split.All(), func(s reservations.Share) bool {
		l := r.Takes.Find(s.Limit)
		return l != nil && l.Strict
	})
}

// splitOf returns how an ask was divided, as an estimate or as usage. It returns nil if the first
// quota has paid for all of it, unless the settlement has to be divided anyway.
func (r *Reservations) splitOf(a *limiter.Ask, request reservations.Request, made int64) *reservations.Split {
	isPlain := a.Chain.Spent == [crdt.MaxChain]int64{a.Chain.Spent[0]}
	if r.isApart(a) || isPlain && (request != reservations.Reserve || !r.splitsByConfirmed(a.Limit)) {
		return nil
	}
	split := new(reservations.Split)
	for i, l := range r.Takes.InForce().AppendChain(nil, a.Limit) {
		spent := a.Chain.Spent[i]
		switch {
		case spent == 0:
		case request == reservations.Reserve:
			split.Shares = append(split.Shares, reservations.Share{Limit: l.Name, Reserved: spent})
		default:
			split.Version = r.splitVersion(made)
			split.Shares = append(split.Shares, reservations.Share{Limit: l.Name, Used: spent})
		}
	}
	if split.Shares == nil { // the estimate is 0, or a config edit has just removed the chain
		return nil
	}
	return split
}

// ownCost returns the tokens that an ask's own limit has paid, without the shares of later quotas
// in its chain.
func (r *Reservations) ownCost(a *limiter.Ask, split *reservations.Split) int64 {
	if r.isUnpaidTake(a) {
		return 0
	}
	if split == nil {
		return a.Cost
	}
	return a.Chain.Spent[0]
}

// spentBy returns how many of a record's tokens each quota of its limit's spending chain has paid,
// in the order of the chain.
func (r *Reservations) spentBy(rec *reservation) (spent [crdt.MaxChain]int64) {
	used, settled := rec.Used()
	for i, l := range r.chainOf(rec.Limit) {
		share := rec.Split.Of(l.Name)
		if rec.Split == nil && i == 0 && !rec.Apart {
			share.Reserved, share.Used = rec.Cost, used
		}
		spent[i] = share.Reserved
		if settled {
			spent[i] = share.Used
		}
	}
	return spent
}

// formerShares returns the shares of a record whose quotas are no longer in its limit's chain, or
// nil if there are none. If the limit no longer has a chain, it returns all shares.
func (r *Reservations) formerShares(rec *reservation) (former *api.Spent) {
	if rec.Split == nil {
		return nil
	}
	chain := r.chainOf(rec.Limit)
	_, settled := rec.Used()
	for _, s := range rec.Split.Shares {
		tokens := s.Reserved
		if settled {
			tokens = s.Used
		}
		if tokens == 0 || len(chain) > 1 && slices.ContainsFunc(chain, func(l *limiter.Limit) bool { return l.Name == s.Limit }) {
			continue
		}
		if former == nil {
			former = &api.Spent{}
		}
		(*former)[s.Limit] = tokens
	}
	return former
}

// openLinks stores the split of a cost in the new record of a chain's first quota (the head), and
// creates the records of the later quotas (the links). Their buckets must have been charged
// already. It does nothing if split is nil.
func (r *Reservations) openLinks(head *reservation, a *limiter.Ask, split *reservations.Split, now int64) {
	if split == nil {
		return
	}
	r.setSplit(head, split, now)
	for _, s := range split.Shares {
		if s.Limit != head.Limit {
			link := r.getOrCreate(linkID(head.ID, s.Limit), head.Request, now)
			link.Estimate = crdt.Estimate{Limit: s.Limit, Key: head.Key, Node: head.Node, Cost: s.Reserved + s.Used}
			link.copyShare(head)
			from := r.sourceOf(r.Takes.Find(s.Limit), head.Key, now)
			from.overflow = r.isOverflowShare(a, s.Limit)
			r.open(link, from, link.Cost, now)
		}
	}
}

func (r *Reservations) setSplit(head *reservation, split *reservations.Split, now int64) {
	head.JoinSplit(split)
	r.restate(head, now)
	r.touch(head, true)
	r.note(head, r.local())
}

// copyShare updates the record of a chain's later quota (a link) from that of the first quota (the
// head), and reports whether the link has changed.
func (rec *reservation) copyShare(head *reservation) bool {
	changed := head.Void && !rec.Void || head.duplicate && !rec.duplicate
	rec.duplicate = head.duplicate
	rec.Void = rec.Void || head.Void
	if head.Split == nil { // the version of the head that has the split has not arrived yet
		return rec.Void && rec.Settle(0) || changed
	}
	if rec.Void || head.Split.Version > 0 {
		rec.Settle(0)
	}
	return rec.JoinSplit(&reservations.Split{Link: true, Version: head.Split.Version, Shares: []reservations.Share{head.Split.Of(rec.Limit)}}) || changed
}

// linkDelay is how long the record of a chain's first quota waits for those of the later quotas,
// which can arrive in other gossip frames.
const linkDelay = 5 * time.Second

// awaitsLink reports whether the record of a later, non-strict quota in a chain (the link) is
// missing, or is older than the division of the usage that has just arrived in the first quota's
// record (the head). If so, it schedules another check of the head. The node that divided the usage
// has already charged the link's bucket, so updating the link from the head would move its tokens
// twice. link may be nil.
func (r *Reservations) awaitsLink(head, link *reservation, limit string, now int64) bool {
	if head.Split == nil || head.Split.Version == 0 || head.Void {
		return false
	}
	if link != nil && link.Split != nil && link.Split.Version >= head.Split.Version { // the link is up to date
		return false
	}
	if link != nil && link.Net() == head.Split.Of(limit).Used { // the split has moved no tokens for this link, so no update will arrive
		return false
	}
	l := r.Takes.Find(limit)
	if l == nil || l.Strict || now > head.ID.Deadline() || r.local()-head.changed >= int64(linkDelay) {
		return false
	}
	r.reviewLater(head)
	return true
}

// reviewLater schedules a record to be checked in the next second for a pending charge or refund.
func (r *Reservations) reviewLater(rec *reservation) {
	if r.awaiting == nil {
		r.awaiting = map[Part]struct{}{}
	}
	r.awaiting[rec.ID] = struct{}{}
}

// reviewAwaiting queues the records that reviewLater has scheduled.
func (r *Reservations) reviewAwaiting() {
	for id := range r.awaiting {
		if head := r.find(id); head != nil {
			r.enqueue(head)
		}
	}
	r.awaiting = nil
}

// follow brings the records of a spending chain in line with its first record, the head: all later
// records (the links) if rec is the head, and otherwise only rec. It moves no tokens. If create is
// true, it creates the links that are missing. If the original of such a link arrives later, the
// two merge. hasSplit is true if this node has just divided the usage among the quotas.
func (r *Reservations) follow(rec *reservation, now int64, create, hasSplit bool) {
	update := func(link, head *reservation) {
		if link != nil && head != nil && link.Known() && link.copyShare(head) {
			r.restate(link, now)
			r.note(link, r.local())
		}
	}
	if rec.isLink() {
		head := r.headOf(rec)
		if head != nil && r.awaitsLink(head, rec, rec.Limit, now) {
			return
		}
		update(rec, head)
		if head != nil && head.AwaitsSplit() { // the head may have been waiting for this link
			r.enqueue(head)
		}
		return
	}
	for _, s := range rec.Split.All() {
		if s.Limit == rec.Limit {
			continue
		}
		link := r.find(linkID(rec.ID, s.Limit))
		if !hasSplit && r.awaitsLink(rec, link, s.Limit, now) {
			continue
		}
		if link == nil && create && s.Used > 0 && !rec.Void {
			link = r.getOrCreate(linkID(rec.ID, s.Limit), rec.Request, now)
			link.Estimate = crdt.Estimate{Limit: s.Limit, Key: rec.Key, Node: rec.Node}
			link.Apply(r.Writer, 0)
		}
		update(link, rec)
	}
}

// isApplied reports whether all charges and refunds of a record, including those for the later
// quotas of its spending chain, have reached the buckets. It calls peek, which reuses its memory,
// so a rec that came from peek is invalid afterwards.
func (r *Reservations) isApplied(rec *reservation, now int64) bool {
	applied := rec.Known() && rec.Target(now) == rec.Net() && !rec.AwaitsSplit()
	id, own := rec.ID, rec.Limit
	for _, s := range rec.Split.All() {
		if s.Limit != own {
			link := r.peek(linkID(id, s.Limit))
			isPaid := s.Used == 0
			if link != nil {
				isPaid = link.Net() == s.Used || link.Void
			}
			applied = applied && isPaid
		}
	}
	return applied
}

// needsCoordinator reports whether an operation with an idempotency key turns out to affect a
// strict quota of a chain. If so, it sets Chain.ReachesStrict in that ask. For a new take, only the
// draw from the buckets can show this.
func (r *Reservations) needsCoordinator(op *limiter.Operation) bool {
	for i := range op.Asks {
		a := &op.Asks[i]
		if !a.IsChain() || a.Chain.ReachesStrict {
			continue
		}
		rec := r.recordOf(op, a)
		switch {
		case rec != nil && op.Kind == limiter.OpCharge && rec.isUnpaid(): // it has no shares until the leader divides it
			a.Chain.ReachesStrict = r.leadsToStrict(a.Limit.Name)
		case rec != nil && rec.Request != reservations.Refund:
			a.Chain.ReachesStrict = r.hasStrictShare(rec)
		case op.Kind == limiter.OpRefund:
			a.Chain.ReachesStrict = r.leadsToStrict(a.Limit.Name)
		case op.Kind == limiter.OpCharge:
			a.Chain.ReachesStrict = limiter.ChargeReachesStrict(r.Takes, a)
		}
		if a.Chain.ReachesStrict {
			return true
		}
	}
	return false
}
