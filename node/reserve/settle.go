package reserve

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
)

// SettleTogether records what a reservation has really used: of each limit that has a part in it, or of the one that it is for. used says how
// much; its limit is nil if this node has not heard of the reservation. Either all is recorded, or nothing. The same again
// changes nothing. The error is an *api.Refusal.
func (r *Reservations) SettleTogether(id string, used func(l *limiter.Limit) (int64, error)) ([]Settled, error) {
	return r.settle(id, used, true)
}

// TrySettle settles a known reservation of one limit. name is "used", or the limit's amount. It returns false if it has done nothing.
//
// Deprecated: Use [Reservations.SettleTogether].
func TrySettle(r *Reservations, id, name string, used int64, out *Settled) bool {
	if len(id) != idLength {
		return false
	}
	base, ok := decodeID(id)
	if !ok || isSlot(base) {
		return false
	}
	parts, err := r.SettleTogether(id, func(l *limiter.Limit) (int64, error) {
		if l == nil || name != "used" && name != l.Amount {
			return 0, errUnknown
		}
		return used, nil
	})
	if err != nil {
		return false
	}
	*out = parts[0]
	return true
}

// settle returns errUnknown if this node has no record of the reservation, unless it may leave a placeholder.
func (r *Reservations) settle(id string, used func(l *limiter.Limit) (int64, error), placeholder bool) ([]Settled, error) {
	out, ids, err := r.settleHere(id, used, placeholder, make([]Part, 0, usualParts))
	if err == nil && r.Takes.HasStrict() {
		err = r.shareSettled(id, slices.Clone(ids), out) // so that ids stays on the stack
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// settleHere appends the parts that it has settled to ids.
func (r *Reservations) settleHere(id string, used func(l *limiter.Limit) (int64, error), placeholder bool, ids []Part) ([]Settled, []Part, error) {
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	parts, err := r.parts(make([]part, 0, usualParts), id, now, used)
	if !placeholder && !hasRecord(parts) && r.lacks(id, now) == nil { // despite err: only a record tells which amounts are needed
		return nil, nil, errUnknown
	}
	if err != nil {
		return nil, nil, err
	}
	missing := 0
	for i := range parts {
		p := &parts[i]
		if p.rec == nil {
			missing++
		}
		switch before, again := p.usedBefore(); {
		case again && (p.unreported || p.reservedOn != nil && p.reservedOn.InFlight): // a slot has no amount that could differ
			p.used = before
		case p.unreported && p.rec != nil:
			p.used = p.rec.Cost // the estimate stands
		case again && before != p.used:
			r.counts.contradicted.Add(1)
			return nil, nil, r.settledBefore(id, p.rec, p.used)
		}
	}
	if missing == len(parts) && r.states[reservationWaiting]+missing > r.bounds.waiting { // more than a peer can have issued
		r.counts.full.Add(1)
		return nil, nil, errTooManyUnknown
	}
	out := make([]Settled, len(parts))
	for i := range parts {
		p := &parts[i]
		rec := p.rec
		if rec == nil {
			rec = r.getOrCreate(p.id, reservations.Reserve, now)
		}
		ids = append(ids, p.id)
		_, again := rec.Used()
		if again {
			r.counts.repeated.Add(1)
		} else {
			r.counts.settled.Add(1)
			r.end(rec, p.used, now)
		}
		out[i] = Settled{ID: id, Used: p.used, Again: again}
		r.describe(&out[i], rec, now)
		if len(id) != idLength { // it is that of a group
			out[i].ID = idText(p.id)
		}
	}
	for _, p := range r.doubtfulParts(id, parts) {
		if tokens, err := used(p.reservedOn); err == nil && tokens >= 0 && tokens <= crdt.MaxUsed {
			ids = append(ids, p.id)
			r.end(r.getOrCreate(p.id, reservations.Reserve, now), tokens, now)
		}
	}
	for i := range parts {
		if rec := parts[i].rec; rec != nil {
			r.retire(rec, now)
		}
	}
	return out, ids, nil
}

// describe fills in what a record says about its settlement. Caller holds mu.
func (r *Reservations) describe(out *Settled, rec *reservation, now int64) {
	if (rec.Split != nil || rec.limit != nil && rec.limit.Then != "") && !r.awaitsSplit(rec) {
		out.Spent, out.Former = r.spentBy(rec), r.formerShares(rec)
	}
	out.Known, out.Estimate = rec.Known(), rec.estimate()
	out.Applied = r.isApplied(rec, now)
}

// ReservedOn returns the limits that SettleTogether would ask about for an id, or none if the id is invalid.
func (r *Reservations) ReservedOn(id string) (limits []*limiter.Limit) {
	return r.appendReservedOn(make([]*limiter.Limit, 0, usualParts), id) // inlined, so that this is on the caller's stack
}

func (r *Reservations) appendReservedOn(limits []*limiter.Limit, id string) []*limiter.Limit {
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	_, group, _ := strings.Cut(id, ".")
	parts, _ := r.findParts(make([]part, 0, usualParts), id, now) // SettleTogether reports the error
	if len(parts) > 0 {
		parts = append(parts, r.doubtfulParts(id, parts)...)
	}
	for i := range parts {
		limits = r.appendCandidates(limits, &parts[i], group)
	}
	return limits
}

// end records what a reservation has used, and brings its bucket to that.
func (r *Reservations) end(rec *reservation, used, now int64) {
	if rec.Settle(used) {
		if rec.duplicate {
			r.expireDuplicates(rec)
		}
		r.touch(rec, false)
		r.note(rec, r.local())
		r.resolveChain(rec, now, true)
		r.review(rec, now)
	}
}

// usualParts is how many parts of a reservation are handled without allocating.
const usualParts = 4

// part is one limit's share in a reservation that a client names.
type part struct {
	limit string // "": there is no group
	id    reservations.ID
	rec   *reservation // nil: this node has not heard of it
	used  int64

	unreported bool // its limit is in shadow mode, and the caller has no amount for it

	reservedOn *limiter.Limit // see reservation.limit
}

func (p *part) usedBefore() (tokens int64, settled bool) {
	if p.rec == nil {
		return 0, false
	}
	return p.rec.Used()
}

// findParts returns what a client's id stands for, in the memory of an empty slice. Caller holds mu.
func (r *Reservations) findParts(parts []part, id string, now int64) ([]part, error) {
	_, group, _ := strings.Cut(id, ".")
	base, err := r.parseID(id, now)
	if err != nil {
		return nil, err
	}
	if group == "" {
		return append(parts, r.partAt(base, "", nil)), nil
	}
	if parts = r.groupParts(parts, base, group); len(parts) == 0 {
		return nil, &api.Refusal{Status: http.StatusNotFound, Detail: "no such reservation: the group " + group + " no longer exists; its reservations are refunded when they expire"}
	}
	return parts, nil
}

// parts is findParts with how much each has used.
func (r *Reservations) parts(room []part, id string, now int64, used func(l *limiter.Limit) (int64, error)) ([]part, error) {
	_, group, _ := strings.Cut(id, ".")
	parts, err := r.findParts(room, id, now)
	if err != nil {
		return nil, err
	}
	for i := range parts {
		p := &parts[i]
		if err := p.readUsed(r.appendCandidates(make([]*limiter.Limit, 0, 2), p, group), used); err != nil {
			if group == "" && p.reservedOn == nil && isSlot(p.id) {
				continue
			}
			if group == "" || !r.isShadow(p) {
				return nil, err
			}
			p.unreported = true
		}
		if p.used < 0 || p.used > crdt.MaxUsed {
			return nil, api.Refuse("invalid usage of %d tokens; expected an integer from 0 to %d", p.used, crdt.MaxUsed)
		}
	}
	return parts, nil
}

// slotMark ends the random part of an ID that is for a concurrency limit alone. So a node that has not heard of the reservation knows that
// it needs no amount. Another ID has the mark by chance at most, and an amount that is given for it still counts.
const slotMark = "\x51\x07"

func isSlot(id reservations.ID) bool { return string(id[10:12]) == slotMark }

// markSlot returns the random part of the ID for a request.
func markSlot(random [12]byte, group string, asks []limiter.Ask) [12]byte {
	if group == "" && len(asks) == 1 && asks[0].Limit.InFlight {
		copy(random[10:], slotMark)
	}
	return random
}

// isShadow tells whether a part of a group's reservation is for a limit that is in shadow mode, or was when the call began.
func (r *Reservations) isShadow(p *part) bool {
	l := r.Takes.Find(p.limit)
	return l != nil && l.Shadow || p.reservedOn != nil && p.reservedOn.Shadow
}

// appendCandidates appends the versions of its limit on which a part may have been reserved, the most likely first. A stored reservation has only
// the limit's name and the second in which it was made.
func (r *Reservations) appendCandidates(limits []*limiter.Limit, p *part, group string) []*limiter.Limit {
	add := func(l *limiter.Limit) {
		if group == "" || l != nil && hasPart(group, l) {
			limits = append(limits, l)
		}
	}
	if p.rec != nil && p.rec.Known() && !p.rec.fresh && r.CountedAt != nil {
		for _, s := range r.CountedAt(p.rec.Limit, p.rec.made()) {
			former := *cmp.Or(p.reservedOn, &limiter.Limit{Definition: crdt.Definition{Name: p.rec.Limit}}) // the limit may have been removed
			former.Amount, former.InFlight = s.Amount, s.InFlight
			add(&former)
		}
	}
	if l := p.reservedOn; l != nil && l.InFlight && p.rec != nil && p.rec.Known() && !p.rec.Apart { // it had buckets then
		former := *l
		former.InFlight = false
		add(&former)
	}
	add(p.reservedOn)
	return limits
}

// readUsed sets what the part has used, by the first candidate for which the caller has an amount.
func (p *part) readUsed(candidates []*limiter.Limit, used func(l *limiter.Limit) (int64, error)) (first error) {
	if len(candidates) == 0 {
		p.used = p.rec.Cost // this node does not know the name of its amount, so the estimate stands
		return nil
	}
	for _, l := range candidates {
		tokens, err := used(l)
		if err == nil {
			p.used, p.reservedOn = tokens, l
			return nil
		}
		first = cmp.Or(first, err)
	}
	return first
}

// partAt returns the part with this id. current is its limit in force, if the caller knows it.
func (r *Reservations) partAt(id reservations.ID, limit string, current *limiter.Limit) part {
	p := part{limit: limit, id: id, rec: r.find(id), reservedOn: current}
	if p.rec != nil && p.rec.Known() {
		if p.reservedOn = p.rec.limit; p.reservedOn == nil {
			p.reservedOn = r.Takes.Find(p.rec.Limit)
		}
	}
	return p
}

// groupParts fills an empty slice with the parts of a group's reservation, sorted by limit: those that were reserved, whatever the group contains now.
//
// A member of the group may have no part here because the part is still on its way from another node, because the member was added later, or
// because the part's customer was erased. If other parts are here, and there was an edit or an erasure since, no more parts are expected.
func (r *Reservations) groupParts(parts []part, base reservations.ID, group string) []part {
	set := r.Takes.InForce()
	r.noteLimits(set)
	for rec := r.partsOf(family(base[:])); rec != nil; rec = rec.sibling {
		if !rec.countsRequests() {
			parts = append(parts, r.partAt(rec.ID, rec.Limit, nil))
		}
	}
	if len(parts) == 0 || parts[0].rec.made() > r.limitsChanged && !r.mayHaveLostParts(parts[0].rec) {
		for _, l := range set.Named(group) {
			if hasPart(group, l) && !slices.ContainsFunc(parts, func(p part) bool { return p.limit == l.Name }) {
				parts = append(parts, r.partAt(r.partID(base, group, l.Name), l.Name, l))
			}
		}
	}
	slices.SortFunc(parts, func(a, b part) int { return strings.Compare(a.limit, b.limit) })
	return parts
}

// doubtfulParts returns the members of a group that groupParts has left out, although this node has not seen an edit add them. Their parts may be on
// their way, so they are settled too, if the caller has an amount for them.
func (r *Reservations) doubtfulParts(id string, parts []part) (doubtful []part) {
	_, group, _ := strings.Cut(id, ".")
	first := parts[0]
	if group == "" || first.rec == nil || first.rec.made() > r.limitsChanged || first.rec.Node == r.Node || r.mayHaveLostParts(first.rec) {
		return nil
	}
	for _, l := range r.limits.Named(group) {
		isAdded := r.limitsBefore != nil && !slices.ContainsFunc(r.limitsBefore.Named(group), func(o *limiter.Limit) bool { return o.Name == l.Name })
		if hasPart(group, l) && !isAdded && !slices.ContainsFunc(parts, func(p part) bool { return p.limit == l.Name }) {
			doubtful = append(doubtful, r.partAt(r.partID(xorLimit(first.id, first.limit), group, l.Name), l.Name, l))
		}
	}
	return doubtful
}

// noteLimits records when other limits came into force. The start of the node counts as such a change. Caller holds mu.
func (r *Reservations) noteLimits(set *limit.InForce) {
	if r.limits == nil || set.Set.Edition != r.limits.Set.Edition {
		r.limitsBefore, r.limits, r.limitsChanged = r.limits, set, r.Wall().Unix()+1 // another node may have applied them a moment later
	}
}
