package reserve

import (
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve/estimate"
)

// A reservation has one owner, the node that made it. The owner charges the bucket for it, and credits what comes back. If the owner has
// been silent for a lease, or is gone, a fallback owner among the nodes that hear each other does that. So on two sides of a partition,
// two nodes may do it. When the sides meet, the accounts show that (crdt.Reservation), and it is corrected.
//
// Bucket and account change under one lock, and a drain holds it, too: both go out in the same round of gossip. A kill -9 loses that round, or
// some of its frames. So a charge goes out before the reservation that records it, and a credit after: in between, tokens are
// missing, and none are given twice. If a later change overtakes a frame, the order is reversed, and one reservation counts wrong, once.
// The same holds for a snapshot (saved.go).
//
// Not covered: a settlement that stays behind a partition until its reservation is forgotten. The other side has given the estimate
// back, and the use is not counted.
//
// The correction of a double refund is exact for a quota (limiter.Exact), unless it was credited meanwhile. Otherwise refunds stop at zero,
// and the correction uses what the owner saw in its own copy of the bucket (limiter.Refunds), which is neither stored nor replicated.
// After a restart of the owner, or if the other side discarded an unrelated surplus, it can be wrong by up to one refund.

// reviewMost is how many reservations are reviewed under one lock, in some 200 µs. One tick does that up to reviewRounds times.
const reviewMost, reviewRounds = 256, 8

// lookedAtOnce is how many are read under one lock by whatever reads them all.
const lookedAtOnce = 64

// Tick does what is due.
func (r *Reservations) Tick() {
	if r.caughtUp() {
		r.takeAside()
	}
	now := r.Wall().Unix()
	if r.followClock(now); r.held.Load() == 0 || r.Refill.Stopping() { // nothing more is sent to peers: the rest is left to the fallback owner
		return
	}
	for range reviewRounds {
		if !r.reviewSome(now) {
			return
		}
	}
}

// maxSetBack is by how many seconds the time may be behind Reservations.second before the records
// are rescheduled. It is normally one second behind.
const maxSetBack = 2

// reschedule reviews all records after the time of day was set back, as when a node with a wrong
// clock meets its peers. Otherwise those that had seemed expired would hold no concurrency slot,
// and none would expire until the clock had caught up. Caller holds mu.
func (r *Reservations) reschedule(now int64) {
	r.second = now
	clear(r.due)
	for at, p := range r.places {
		if rec := r.at(uint32(at)); rec != nil {
			r.schedule(rec, now)
		}
		if p.rec != nil {
			r.restate(p.rec, now)
		}
	}
}

// reviewSome reports whether more is due.
func (r *Reservations) reviewSome(now int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.noteLimits(r.Takes.InForce())
	if now < r.second-maxSetBack {
		r.reschedule(now)
	}
	if r.second <= now { // once a second
		r.reviewAwaiting()
	}
	r.age(now, reviewMost)
	r.checkWatched(now)
	if s := r.ownership(); s != r.seen {
		r.seen = s
		for rec := range r.unapplied {
			r.enqueue(rec)
		}
	}
	if !r.seen.available || !r.seen.caughtUp {
		r.undecidedAt = r.local()
	}
	k := min(reviewMost, len(r.queue))
	for _, rec := range r.queue[:k] {
		if rec.place != 0 {
			r.review(rec, now)
			rec.queued = false
			r.freeze(rec)
		}
	}
	clear(r.queue[:k])
	if r.queue = r.queue[k:]; len(r.queue) == 0 {
		r.queue = nil
	}
	return len(r.queue) > 0 || r.second <= now
}

func (r *Reservations) ownership() ownership {
	coordinates, available := r.Takes.Coordinates()
	return ownership{r.View().Roster, r.Refill.State.Load().Reach, r.caughtUp(), r.Takes.KnowsTime(), r.Takes.Edition(), coordinates, available}
}

// review charges or credits the bucket for a reservation, if this node is its owner. Caller holds mu.
func (r *Reservations) review(rec *reservation, now int64) {
	if r.draft != nil && rec.isUnpaid() {
		rec = r.adopt(rec, now)
	}
	if r.resolveChain(rec, now, false) {
		r.pay(rec, now, false)
		return
	}
	r.restate(rec, now)
	r.unapplied[rec] = struct{}{}
}

// correct reviews records and their other attempts. Charges come first, because a credit stops at a usage of zero. Caller holds mu.
func (r *Reservations) correct(parts []Part, now int64) {
	parts = slices.Clip(parts)
	for _, id := range parts {
		for _, rec := range r.activeAttempts(id) {
			if rec.isUnpaid() {
				r.review(rec, now)
			}
			r.resolveChain(rec, now, false)
			parts = rec.appendRelatives(parts)
		}
	}
	for _, credits := range []bool{false, true} {
		for _, id := range parts {
			for _, rec := range r.activeAttempts(id) {
				if more := rec.Target(now) - rec.Net(); more != 0 && more < 0 == credits {
					r.review(rec, now)
				}
			}
		}
	}
}

// pay brings the bucket to the target of a record, if this node is its owner or has just split it. Caller holds mu.
func (r *Reservations) pay(rec *reservation, now int64, hasSplit bool) {
	more := rec.Target(now) - rec.Net()
	if more == 0 {
		r.restate(rec, now)
		delete(r.unapplied, rec)
		return
	}
	l := r.Takes.Find(rec.Limit)
	pays := (hasSplit || r.mayApply(rec)) && r.canAdjust(l, rec, now)
	if pays && more < 0 {
		pays = !r.awaitsBucket(l, rec) && !r.wasLeftToOthers(rec, now)
	}
	if pays && more < 0 && r.holds > 0 && rec.Split == nil {
		pays, r.later = false, append(r.later, rec)
	}
	pays = pays && rec.Apply(r.Writer, more)
	if r.restate(rec, now); !pays {
		r.unapplied[rec] = struct{}{}
		return
	}
	delete(r.unapplied, rec)
	r.adjust(l, rec, rec.Net(), more)
	if _, settled := rec.Used(); !settled && more < 0 {
		r.counts.freed.Add(1)
	}
	r.touch(rec, more > 0)
	r.note(rec, r.local())
}

// awaitsBucket reports whether a record has arrived before the token bucket that holds its estimate, and then has it reviewed again. A refund
// would stop at zero and be lost. The wait is bounded, because the bucket may have expired. That is the likely reason if the node that made the
// reservation lacks it at the expiry, so that node does not wait then.
func (r *Reservations) awaitsBucket(l *limiter.Limit, rec *reservation) bool {
	_, isSettled := rec.Used()
	isOwnExpiry := rec.Node == r.Node && !isSettled
	if rec.AppliedBy(r.Writer) || isOwnExpiry || l == nil || l.Window != crdt.NoWindow || l.Strict || r.local()-rec.linkedAt >= int64(linkDelay) {
		return false
	}
	_, b := r.Takes.CopyBucket(l, rec.bucketKey())
	isMissing := slices.ContainsFunc(rec.Account(), func(s crdt.Slot) bool {
		return s.N > s.P && takenBy(&b, s.Writer) < s.N
	})
	if isMissing {
		r.reviewLater(rec)
	}
	return isMissing
}

// takenBy returns the whole tokens that a writer has taken from a bucket.
func takenBy(b *crdt.Bucket, w crdt.Writer) (tokens int64) {
	for _, s := range b.Slots() {
		if s.Writer == w && s.Opener() == s.SlotID && !s.IsNote() {
			tokens += s.N / int64(crdt.Token)
		}
	}
	return tokens
}

// adjust charges the bucket with so many more tokens, which have brought the reservation's account to net. l may be nil. Caller holds mu.
func (r *Reservations) adjust(l *limiter.Limit, rec *reservation, net, more int64) {
	if r.isErased(&rec.Reservation) { // PurgeErased has not run yet, and the bucket may be a new one
		return
	}
	key := rec.bucketKey()
	if key != rec.Key {
		outside := rec.outsideOverflow(net, more)
		if l != nil {
			r.Takes.AdjustAt(l, l.Stored(rec.Key), outside)
		}
		more -= outside
	}
	if l == nil {
		r.adjustAside(rec, more)
		return
	}
	stored := l.Stored(key)
	change := r.changeOf(l, rec, net, more)
	isInBucket := l.Quota().Window == crdt.NoWindow && rec.Counter() == counterOf(l) && stored == key
	isUsual := more < 0 && isInBucket && !change.IsCredit && net-more <= rec.Cost
	where := estimate.Current // Refund looks for a reset itself, so the usual settlement opens its bucket only once
	if !isUsual {
		where = r.locate(l, rec)
	}
	steps, tryExact := estimate.Plan(where, change)
	if tryExact && !isUsual && r.adjustExactly(l, rec, more) {
		if name := (bucketName{rec.Limit, rec.Key}); rec.Void && more < 0 && r.checkSurplus(name) { // a reset may have cleared the take already
			r.watchSurplus(name)
		}
		return
	}
	for _, step := range steps {
		r.execute(l, rec, stored, step)
	}
}

// hasExpired reports whether the deadline has passed, and the whole estimate has been refunded.
func (rec *reservation) hasExpired(now int64) bool {
	return now > rec.ID.Deadline() && reservations.WasRefunded(&rec.Reservation)
}

// uncorrected returns the duplicate refunds that have yet to be taken back from an account that stands at net.
func (rec *reservation) uncorrected(net int64) int64 {
	twice := rec.RefundedTwice()
	if twice >= rec.Cost && net >= 0 { // the estimate has expired twice, which has been corrected, so what follows is the usage of a late settlement
		return 0
	}
	return twice
}

// adjustExactly tries limiter.Exact. Of two nodes that make the same change, at least one finds another writer's tokens in the account.
func (r *Reservations) adjustExactly(l *limiter.Limit, rec *reservation, more int64) bool {
	change := limiter.Exact{Limit: l, Key: rec.bucketKey(), Tokens: more, TakenAt: rec.TakenAt()}
	isShared := slices.ContainsFunc(rec.Account(), func(s crdt.Slot) bool { return s.Writer != r.Writer && s.P != s.N })
	if isShared && !l.Strict {
		change.Until = rec.rememberedUntil() * 1000
	}
	return more != 0 && change.TakenAt != math.MaxInt64 && change.Apply(r.Takes)
}

// credit gives back the Cost of a credit or a reset with an idempotency key, which another node may be doing too. Caller holds mu.
func (r *Reservations) credit(rec *reservation, a *limiter.Ask) {
	confirmed, _ := r.confirmedUsage(a.Limit, a.Key)
	change := limiter.Exact{Limit: a.Limit, Key: a.Key, Tokens: -a.Cost, TakenAt: r.takenAt(a.Limit, a.Key, rec.made()), Until: rec.KeptUntil() * 1000}
	if a.Cost > 0 && (a.Limit.Strict || a.Cost > confirmed.Whole() || !change.Apply(r.Takes)) {
		r.Takes.Refund(a.Limit, a.Key, a.Cost, &rec.refunds)
		limiter.NoteCredit(r.Takes, a.Limit, a.Key)
	}
}

// adjustAside is adjust for an estimate in a token bucket or window that is set aside, or in the window that has taken it over.
func (r *Reservations) adjustAside(rec *reservation, more int64) {
	e := &crdt.Estimate{Limit: rec.Limit, Key: rec.bucketKey()}
	if clock, ok := rec.source().refillClock(); ok {
		r.Takes.AdjustAsideTokenBucket(e, clock, rec.TakenAt(), more)
		return
	}
	window, takenAt := r.windowOf(rec), time.UnixMilli(rec.TakenAt())
	minute := takenAt.Truncate(time.Minute).Add(time.Duration(int64(window)-int64(crdt.Generation(takenAt))) / crdt.Generations * time.Minute)
	var elsewhere [60]bool // by starting second; looked up first, as the history must not be read under the store's locks
	for second := range elsewhere {
		if r.TookOver != nil && rec.TakenAt() <= r.editedAt() {
			merged, sibling := r.TookOver(rec.Limit, rec.TakenAt(), minute.Add(time.Duration(second)*time.Second))
			elsewhere[second] = sibling && !merged
		}
	}
	r.Takes.AdjustAsideIf(e, window, rec.TakenAt(), more, func(second int) bool { return !elsewhere[second%len(elsewhere)] })
}

// lastChance is the Unix second until which a reservation waits for a missing limit, which this node may be yet to learn of. It leaves time to
// replicate and store the account before the reservation is forgotten.
func (rec *reservation) lastChance() int64 {
	return rec.ID.Deadline() + int64((reservations.Kept-time.Minute)/time.Second)
}

// canAdjust tells whether a reservation's bucket can be changed now. If l is nil, that is the bucket which the removal of the limit has set aside.
func (r *Reservations) canAdjust(l *limiter.Limit, rec *reservation, now int64) bool {
	if l == nil { // it may have been strict, so only one side of a partition does it
		_, refills := rec.source().refillClock()
		return now >= rec.lastChance() && (refills || r.windowOf(rec) != 0) && r.Refill.State.Load().Majority
	}
	return l.Window == crdt.NoWindow || r.Takes.KnowsTime()
}

// beyond is how much of what was used counts now, if the estimate is gone or was taken from a quota that is over: what exceeds it.
func beyond(rec *reservation, used int64) int64 {
	if rec.Request != reservations.Reserve || rec.inOverflow() { // adjust has already charged what exceeds an overflow bucket's estimate
		return 0
	}
	return max(0, used-rec.Cost)
}

// answersFor tells whether this node is the owner of a reservation. It knows all about those that it made in this run. About others it
// does not know enough until it has caught up.
func (r *Reservations) answersFor(rec *reservation) bool {
	if !rec.AppliedBy(r.Writer) && !r.caughtUp() {
		return false
	}
	v, reach := r.View(), r.Refill.State.Load().Reach
	if rec.Node == r.Node || len(v.Members) == 0 { // not in a cluster yet
		return rec.Node == r.Node
	}
	return fallbackOwner(v, reach, rec) == r.Node
}

// fallbackOwner is the owner of a reservation made elsewhere: the node that made it, as long as this node hears it, and otherwise
// one of those that it hears.
func fallbackOwner(v *gossip.View, reach refill.Members, rec *reservation) string {
	heard := func(i int) string {
		if node := v.Members[i].Node; node == v.Self || i < refill.MaxMembers && reach.Has(i) {
			return node
		}
		return ""
	}
	for i := range v.Members {
		if name := heard(i); name != "" && name == rec.Node {
			return rec.Node
		}
	}
	return crdt.Rendezvous(xxhash.Sum64(rec.ID[:]), len(v.Members), heard)
}
