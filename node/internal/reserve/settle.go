package reserve

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// SettleTogether records the actual usage of a reservation, for each limit that has a part in it.
// It gets the tokens for a limit from the callback. The callback's limit is nil if the reservation
// is for a single limit and has not reached this node. Either all parts are settled, or none.
// Repeating a settlement changes nothing. The error is an *api.Refusal.
func (r *Reservations) SettleTogether(id string, used func(l *limiter.Limit) (int64, error)) ([]Settled, error) {
	r.awaitStart()
	return r.settle(id, used, true)
}

// awaitStart waits until a node that runs without gossip has loaded the reservations it saved
// before its restart.
func (r *Reservations) awaitStart() {
	if r.draft == nil { // the leader's working copy must not wait, as it is used under a lock that startup needs
		r.Takes.StartGate().Wait()
	}
}

// settle records a settlement on this node, and sends it to the leader if it may concern a strict
// limit. If this node has no record of the reservation, it stores the usage in a placeholder, or
// returns errUnknown if placeholder is false.
func (r *Reservations) settle(id string, used func(l *limiter.Limit) (int64, error), placeholder bool) ([]Settled, error) {
	out, ids, err := r.settleHere(id, used, placeholder, make([]Part, 0, usualParts))
	if err == nil && r.Takes.HasStrict() {
		err = r.shareSettled(id, slices.Clone(ids), out) // the copy lets ids stay on the stack
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// settleHere is the local step of settle. It appends the IDs of the parts that it has settled to ids.
func (r *Reservations) settleHere(id string, used func(l *limiter.Limit) (int64, error), placeholder bool, ids []Part) ([]Settled, []Part, error) {
	now := r.Wall().Unix()
	r.mu.Lock()
	defer r.mu.Unlock()
	parts, err := r.parts(make([]part, 0, usualParts), id, now, used)
	// errUnknown takes precedence over err, because without a record, this node cannot know which
	// amounts the caller has to report.
	if !placeholder && !hasRecord(parts) && r.lacks(id, now) == nil {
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
		before, again := p.usedBefore()
		switch {
		case again && (p.unreported || p.reservedOn != nil && p.reservedOn.InFlight): // a concurrency limit has no amount that could differ
			p.used = before
		case p.unreported && p.rec != nil:
			p.used = p.rec.Cost // without a reported amount, the estimate counts as the usage
		case again && before != p.used:
			r.counts.contradicted.Add(1)
			return nil, nil, r.settledBefore(id, p.rec, p.used)
		}
	}
	if missing == len(parts) && r.states[reservationWaiting]+missing > r.bounds.waiting { // more placeholders than a peer can have reservations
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
		if len(id) != idLength { // the ID is that of a group, so report the part's own ID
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

// describe fills in the fields of out that come from a settled record. Caller holds mu.
func (r *Reservations) describe(out *Settled, rec *reservation, now int64) {
	if (rec.Split != nil || rec.limit != nil && rec.limit.Then != "") && !r.awaitsSplit(rec) {
		out.Spent, out.Former = r.spentBy(rec), r.formerShares(rec)
	}
	out.Known = rec.Known()
	out.Estimate = rec.estimate()
	out.Applied = r.isApplied(rec, now)
}

// ReservedOn returns the limits whose usage SettleTogether may ask its callback for, or none if the
// ID is invalid.
func (r *Reservations) ReservedOn(id string) (limits []*limiter.Limit) {
	// This wrapper is inlined, so the slice can be on the caller's stack.
	return r.appendReservedOn(make([]*limiter.Limit, 0, usualParts), id)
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

// end records the usage of a reservation. If this node is responsible for the reservation's bucket
// changes, it also charges or credits the difference from the estimate.
func (r *Reservations) end(rec *reservation, used, now int64) {
	if rec.Settle(used) {
		if rec.duplicate {
			r.expireDuplicates(rec)
		}
		r.touch(rec, false)
		r.note(rec, r.local())
		r.resolveChain(rec, now, true)
		r.review(rec, now)
		r.noteEnd(rec, used)
	}
}

// noteEnd wakes gossip for a settlement that frees one of the last calls of a concurrency limit. It
// also does so for a large correction, which another node may have to apply.
func (r *Reservations) noteEnd(rec *reservation, used int64) {
	l := rec.limit
	if l == nil {
		return
	}
	amount, left := crdt.Milli(max(used-rec.Cost, rec.Cost-used))*crdt.Token, l.Capacity
	if l.InFlight {
		amount = crdt.Milli(rec.Cost) * crdt.Token
		left = crdt.Milli(r.Takes.MaxInFlight(l.For(rec.Key))-r.Reserved(l, rec.Key))*crdt.Token - amount
	}
	r.Takes.Store().NoteUse(amount, left)
}

// usualParts is how many parts of a reservation are handled without allocating.
const usualParts = 4

// part is one limit's share in a reservation that a client names.
type part struct {
	limit string // empty if the reservation is not for a group
	id    reservations.ID
	rec   *reservation // nil if this node has no record of the part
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

// findParts returns the parts of the reservation with a client's ID, using the memory of the empty
// slice parts. Caller holds mu.
func (r *Reservations) findParts(parts []part, id string, now int64) ([]part, error) {
	_, group, _ := strings.Cut(id, ".")
	base, err := r.parseID(id, now)
	if err != nil {
		return nil, err
	}
	if group == "" {
		return append(parts, r.partAt(base, "", nil)), nil
	}
	parts = r.groupParts(parts, base, group)
	if len(parts) == 0 {
		return nil, &api.Refusal{
			Status: http.StatusNotFound,
			Detail: "no such reservation: the group " + group + " no longer exists; its reservations are refunded when they expire",
		}
	}
	return parts, nil
}

// parts is like findParts, and also gets the usage of each part from the callback.
func (r *Reservations) parts(room []part, id string, now int64, used func(l *limiter.Limit) (int64, error)) ([]part, error) {
	_, group, _ := strings.Cut(id, ".")
	parts, err := r.findParts(room, id, now)
	if err != nil {
		return nil, err
	}
	for i := range parts {
		p := &parts[i]
		candidates := r.appendCandidates(make([]*limiter.Limit, 0, 2), p, group)
		if err := p.readUsed(candidates, used); err != nil {
			if group == "" && p.mayBeSlot() {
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

// slotMark is the last two bytes of the random part of an ID that reserves only a concurrency
// limit. It tells a node that has no record of the reservation that the settlement needs no amount.
// Another ID can have the mark by chance, so an amount that is given still counts.
const slotMark = "\x51\x07"

func isSlot(id reservations.ID) bool { return string(id[10:12]) == slotMark }

// mayBeSlot reports whether a part has the mark of a slot, and its record does not contradict that.
// The limit may be of another kind by now.
func (p *part) mayBeSlot() bool { return isSlot(p.id) && (p.reservedOn == nil || p.rec.Apart) }

// markSlot returns the random part of an ID, with slotMark added if the request is only for a
// concurrency limit.
func markSlot(random [12]byte, group string, asks []limiter.Ask) [12]byte {
	if group == "" && len(asks) == 1 && asks[0].Limit.InFlight {
		copy(random[10:], slotMark)
	}
	return random
}

// isShadow reports whether a part of a group's reservation is for a limit that is in shadow mode,
// or was when the reservation was made.
func (r *Reservations) isShadow(p *part) bool {
	l := r.Takes.Find(p.limit)
	return l != nil && l.Shadow || p.reservedOn != nil && p.reservedOn.Shadow
}

// appendCandidates appends the versions of a part's limit that may have been active when it was
// reserved, the most likely first. There can be several, because a stored reservation has only the
// limit's name and the second in which it was made.
func (r *Reservations) appendCandidates(limits []*limiter.Limit, p *part, group string) []*limiter.Limit {
	add := func(l *limiter.Limit) {
		if group == "" || l != nil && hasPart(group, l) {
			limits = append(limits, l)
		}
	}
	hasEstimate := p.rec != nil && p.rec.Known()
	if hasEstimate && !p.rec.fresh && r.CountedAt != nil {
		for _, s := range r.CountedAt(p.rec.Limit, p.rec.made()) {
			former := *cmp.Or(p.reservedOn, &limiter.Limit{Definition: crdt.Definition{Name: p.rec.Limit}}) // the limit may have been removed
			former.Amount, former.InFlight = s.Amount, s.InFlight
			add(&former)
		}
	}
	isConcurrencyLimit := p.reservedOn != nil && p.reservedOn.InFlight
	if isConcurrencyLimit && hasEstimate && !p.rec.Apart { // the estimate is in a bucket, so the limit was of another kind then
		former := *p.reservedOn
		former.InFlight = false
		add(&former)
	}
	add(p.reservedOn)
	return limits
}

// readUsed sets p.used and p.reservedOn from the first candidate version of the limit for which the
// callback returns an amount. If there is none, it returns the first error.
func (p *part) readUsed(candidates []*limiter.Limit, used func(l *limiter.Limit) (int64, error)) (first error) {
	if len(candidates) == 0 {
		p.used = p.rec.Cost // this node does not know the name of the limit's amount, so the estimate counts as the usage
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

// partAt returns the part with an ID. The parameter current is the active version of its limit, or
// nil if the caller does not know it.
func (r *Reservations) partAt(id reservations.ID, limit string, current *limiter.Limit) part {
	p := part{limit: limit, id: id, rec: r.find(id), reservedOn: current}
	if p.rec != nil && p.rec.Known() {
		p.reservedOn = p.rec.limit
		if p.reservedOn == nil {
			p.reservedOn = r.Takes.Find(p.rec.Limit)
		}
	}
	return p
}

// groupParts fills an empty slice with the parts of a group's reservation, sorted by limit. It
// returns the limits that were reserved, even if the group has changed since.
//
// A limit of the group may have no part on this node because the part is still on its way from
// another node, because the limit was added later, or because the part's customer was erased.
func (r *Reservations) groupParts(parts []part, base reservations.ID, group string) []part {
	set := r.Takes.InForce()
	r.noteLimits(set)
	for rec := r.partsOf(family(base[:])); rec != nil; rec = rec.sibling {
		if !rec.countsRequests() {
			parts = append(parts, r.partAt(rec.ID, rec.Limit, nil))
		}
	}
	if len(parts) == 0 || r.expectsWholeGroup(parts[0].rec) {
		for _, l := range set.Named(group) {
			if hasPart(group, l) && !slices.ContainsFunc(parts, func(p part) bool { return p.limit == l.Name }) {
				parts = append(parts, r.partAt(r.partID(base, group, l.Name), l.Name, l))
			}
		}
	}
	slices.SortFunc(parts, func(a, b part) int { return strings.Compare(a.limit, b.limit) })
	return parts
}

// expectsWholeGroup reports whether the missing parts of a group's reservation count as in transit,
// given a part that this node has. They do not if this run of the node has made the reservation, or
// if there was an edit or an erasure since. Caller holds mu.
func (r *Reservations) expectsWholeGroup(rec *reservation) bool {
	isOwn := rec.fresh && rec.Node == r.Node
	return !isOwn && rec.made() > r.limitsChanged && !r.mayHaveLostParts(rec)
}

// doubtfulParts returns the limits of a group that groupParts has left out, although this node has
// not seen an edit that added them. Their records may not have arrived yet, so they are settled
// too, if the caller has an amount for them.
func (r *Reservations) doubtfulParts(id string, parts []part) (doubtful []part) {
	_, group, _ := strings.Cut(id, ".")
	first := parts[0]
	if group == "" || first.rec == nil {
		return nil
	}
	if first.rec.made() > r.limitsChanged || first.rec.Node == r.Node || r.mayHaveLostParts(first.rec) {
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

// noteLimits records the time and the previous limits when the config has changed. The start of the
// node counts as such a change. Caller holds mu.
func (r *Reservations) noteLimits(set *limit.InForce) {
	if r.limits == nil || set.Set.Edition != r.limits.Set.Edition {
		r.limitsBefore, r.limits = r.limits, set
		r.limitsChanged = r.Wall().Unix() + 1 // another node may apply the change a moment later
	}
}
