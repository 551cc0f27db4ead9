package strict

import (
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

// Every message is a sequence of varints and byte strings (codec.go):
//
//	term       number, writer, node                  epoch  term, changes
//	saved      term, epoch, [voter…]                 state  buckets, reservations
//	more       flags, id, [origin…], [unmerged…]     unmerged  epoch, [voter…], [origin…]
//	file       format 1, saved, more
//	mark       writer, synced, [origin…]
//	status     member, saved, serial, synced, flags, clock, floor, more
//	copy       part, cursor, state                   store  term, state
//	summary    8 × (count, sum)
//	compare    part, cursor, size, sums (8 bytes each)     differences  cursor, state, pending state
//	batch      origin, id, floor, coordinator, term, edition, flags, [operation…]
//	verdict    outcome, term, [result…], state
//	operation  kind, group, ttl, [limit, key, cost, capacity, flags …], state, hash of the idempotency key if any
//	result     flags, id, expires, [flags, cost, level, retry, reset, locked …], repeat unless 0
//
// Nodes before version 4 neither write nor read more, and ignore the flag of a usage report in an operation.
const savedFormat = 1

func (w writer) term(t election.Term) writer { return w.uint(t.Number, t.Writer, uint64(t.Node)) }

func (r *reader) term() election.Term {
	return election.Term{Number: r.upTo(math.MaxInt64), Writer: r.uint(), Node: election.ID(r.uint())}
}

func (w writer) epoch(e election.Epoch) writer { return w.term(e.Term).uint(e.Changes) }

func (r *reader) epoch() election.Epoch { return election.Epoch{Term: r.term(), Changes: r.uint()} }

func (w writer) member(m election.Member) writer { return w.uint(uint64(m.ID), m.Writer) }

func (r *reader) member() election.Member {
	return election.Member{ID: election.ID(r.uint()), Writer: r.uint()}
}

func (w writer) state(st state) writer { return w.bytes(st.buckets).bytes(st.reservations) }

func (r *reader) state() state { return state{r.bytes(), r.bytes()} }

func (w writer) voters(ids []election.ID) writer {
	w = w.uint(uint64(len(ids)))
	for _, id := range ids {
		w = w.uint(uint64(id))
	}
	return w
}

func (r *reader) voters() (ids []election.ID) {
	for range r.count() {
		id := election.ID(r.uint())
		if n := len(ids); n > 0 && ids[n-1] >= id {
			r.fail()
			break
		}
		ids = append(ids, id)
	}
	return ids
}

func (w writer) origins(h *election.History) writer {
	return w.uint(uint64(len(h.Origins))).uint(h.Origins...)
}

func (r *reader) origins(h *election.History) {
	for range r.upTo(election.MaxOrigins) {
		h.Origins = append(h.Origins, r.uint())
	}
	if (len(h.Origins) == 0) != (h.Epoch == election.Epoch{}) {
		r.fail()
	}
}

func (w writer) saved(s *election.Saved) writer {
	return w.term(s.Term).epoch(s.Epoch).voters(s.Voters)
}

func (r *reader) saved() election.Saved {
	return election.Saved{Term: r.term(), History: election.History{Epoch: r.epoch(), Voters: r.voters()}}
}

func (w writer) more(s *election.Saved) writer {
	w = w.flags(&s.Used, &s.Established, &s.Enrolled).uint(uint64(s.StoppedAs)).origins(&s.History).uint(uint64(len(s.Unmerged)))
	for _, h := range s.Unmerged {
		w = w.epoch(h.Epoch).voters(h.Voters).origins(&h)
	}
	return w
}

func (r *reader) more(s *election.Saved) {
	if len(r.b) == 0 { // from an older node
		s.Established, s.Enrolled = true, true
		if s.Epoch != (election.Epoch{}) {
			s.Origins, s.Used = []uint64{election.Unnamed}, true
		}
		return
	}
	r.flags(&s.Used, &s.Established, &s.Enrolled)
	s.StoppedAs = election.ID(r.uint())
	r.origins(&s.History)
	for n := r.count(); n > 0 && r.err == nil; n-- {
		h := election.History{Epoch: r.epoch(), Voters: r.voters(), Used: true}
		if r.origins(&h); len(h.Origins) == 0 {
			r.fail()
		}
		s.Unmerged = append(s.Unmerged, h)
	}
}

func encodeSaved(s *election.Saved) []byte { return writer{savedFormat}.saved(s).more(s) }

func decodeSaved(b []byte) (election.Saved, error) {
	r := reader{b: b}
	format, s := r.uint(), r.saved()
	if r.more(&s); format != savedFormat || r.err != nil {
		return election.Saved{}, errMalformed
	}
	return s, nil
}

func (m *markNote) encode() []byte {
	return writer{}.uint(m.writer).epoch(m.synced).origins(&election.History{Origins: m.origins})
}

func decodeMarkNote(b []byte) (markNote, error) {
	r := reader{b: b}
	run, h := r.uint(), election.History{Epoch: r.epoch()}
	r.origins(&h)
	return markNote{run, h.Epoch, h.Origins}, r.err
}

func (m *statusMessage) flags() []*bool {
	return []*bool{&m.Serving, &m.Working, &m.Relays, &m.Fit, &m.Leaving, &m.Failing}
}

func (m *statusMessage) encode() []byte {
	return writer{}.member(m.from).saved(&m.Saved).uint(m.Serial).epoch(m.Synced).flags(m.flags()...).uint(uint64(m.clock), m.floor).more(&m.Saved)
}

func decodeStatus(b []byte) (m statusMessage, err error) {
	r := reader{b: b}
	m.from, m.Saved, m.Serial, m.Synced = r.member(), r.saved(), r.uint(), r.epoch()
	r.flags(m.flags()...)
	m.clock, m.floor = crdt.Instant(r.upTo(1<<61)), r.uint()
	r.more(&m.Saved)
	return m, r.err
}

// copyPage is the request for a page of a copy, and the response. The cursor of the first request and of the last response is 0.
type copyPage struct {
	part, cursor uint64 // parts below copyParts are buckets, and the last is reservations
	state        state
}

func (p *copyPage) encode() []byte { return writer{}.uint(p.part, p.cursor).state(p.state) }

func decodeCopyPage(b []byte) (copyPage, error) {
	r := reader{b: b}
	p := copyPage{r.upTo(copyParts), r.upTo(math.MaxUint32), r.state()}
	return p, r.err
}

// overview is what a copy starts with.
type overview struct {
	summary summary
	horizon uint64 // see node/reserve/horizon.go
}

func (o *overview) encode() []byte {
	var w writer
	for _, part := range o.summary {
		w = w.uint(part.count, part.sum)
	}
	return w.uint(o.horizon)
}

func decodeOverview(b []byte) (o overview, err error) {
	r := reader{b: b}
	for i := range o.summary {
		o.summary[i].count, o.summary[i].sum = r.uint(), r.uint()
	}
	o.horizon = r.uint()
	return o, r.err
}

// comparison asks for the items of a part that are in ranges with other checksums than the sender's.
type comparison struct {
	part   uint64
	cursor uint64   // the lowest name to send
	size   uint64   // of the response in bytes, at most, unless its only item is larger
	sums   []uint64 // of each range
}

func (c *comparison) encode() []byte { return writer{}.uint(c.part, c.cursor, c.size).sums(c.sums) }

func decodeComparison(b []byte) (comparison, error) {
	r := reader{b: b}
	c := comparison{r.upTo(copyParts - 1), r.uint(), r.upTo(pageSize), r.sums()}
	return c, r.err
}

// differences is the response to a comparison.
type differences struct {
	cursor  uint64 // for the next request; 0: there is no more
	state   state
	pending state // what is unconfirmed, which is merged first
}

func (d *differences) encode() []byte { return writer{}.uint(d.cursor).state(d.state).state(d.pending) }

func decodeDifferences(b []byte) (differences, error) {
	r := reader{b: b}
	d := differences{r.uint(), r.state(), r.state()}
	return d, r.err
}

func encodeStore(t election.Term, st state) []byte { return writer{}.term(t).state(st) }

func decodeStore(b []byte) (election.Term, state, error) {
	r := reader{b: b}
	t, st := r.term(), r.state()
	return t, st, r.err
}

func (b *batch) encode() []byte {
	return make(writer, 0, 512).member(b.origin).uint(b.id, b.floor).member(b.to).term(b.term).uint(b.edition).flags(&b.canStore).list(b.operations)
}

func decodeBatch(encoded []byte) (batch, error) {
	r := reader{b: encoded}
	b := batch{origin: r.member(), id: r.uint(), floor: r.uint(), to: r.member(), term: r.term(), edition: r.uint()}
	r.flags(&b.canStore)
	b.operations = r.list()
	return b, r.err
}

func (v *verdict) encode() []byte {
	return make(writer, 0, 1024).uint(uint64(v.outcome)).term(v.term).list(v.results).state(v.changed)
}

func decodeVerdict(b []byte) (verdict, error) {
	r := reader{b: b}
	v := verdict{outcome(r.upTo(uint64(outcomeConfirmed))), r.term(), r.list(), r.state()}
	return v, r.err
}

// operation is a limiter.Operation as the coordinator receives it.
type operation struct {
	limiter.Operation
	names  []askName // for each of Asks
	shared state
}

type askName struct {
	limit    string
	capacity crdt.Milli // that the caller supplied
}

func (s *Service) encodeOperation(op *limiter.Operation) []byte {
	w := make(writer, 0, 64).uint(uint64(op.Kind)).string(op.Group).uint(uint64(op.TTL), uint64(len(op.Asks)))
	for i := range op.Asks {
		a, capacity := &op.Asks[i], uint64(0)
		if a.Limit.Sized() {
			capacity = uint64(a.Limit.Capacity)
		}
		w = w.string(a.Limit.Name).string(a.Key).uint(uint64(a.Cost), capacity).flags(&a.Exempt, &a.TooLarge, &a.Report)
	}
	if op.Kind == limiter.OpShare {
		buckets, records := s.records().PackShared(op.Asks, op.Reservations)
		return w.state(state{buckets, records})
	}
	if w = w.state(state{buckets: s.packOrdinaryQuotas(op.Asks)}); hasKey(op) {
		w = w.bytes(op.Key[:])
	}
	return w
}

// encodeShare returns an operation that only merges state. It has no asks, so the response does not include that state.
func encodeShare(st state) []byte {
	return writer{}.uint(uint64(limiter.OpShare)).string("").uint(0, 0).state(st)
}

func decodeOperation(b []byte) (*operation, error) {
	r, op := reader{b: b}, new(operation)
	op.Kind, op.Group, op.TTL = limiter.OpKind(r.upTo(uint64(limiter.OpRefund))), string(r.bytes()), time.Duration(r.upTo(uint64(reserve.MaxTTL)))
	for n := r.count(); n > 0 && r.err == nil; n-- {
		name, a := askName{limit: string(r.bytes())}, limiter.Ask{Key: string(r.bytes())}
		a.Cost, name.capacity = int64(r.upTo(uint64(crdt.MaxUsed)+1)), crdt.Milli(r.upTo(uint64(crdt.MaxCapacity)))
		if r.flags(&a.Exempt, &a.TooLarge, &a.Report); len(a.Key) > crdt.MaxKey {
			r.fail()
		}
		op.names, op.Asks = append(op.names, name), append(op.Asks, a)
	}
	if op.shared = r.state(); len(r.b) > 0 && int(r.b[0]) == len(op.Key) && op.Kind != limiter.OpShare && len(op.Asks) > 0 {
		copy(op.Key[:], r.bytes())
	}
	return op, r.err
}

func resultFlags(d *limiter.Decision) [8]*bool {
	return [...]*bool{&d.Allowed, &d.Backup, &d.Shared, &d.Untaken, &d.Blocked, &d.Exempt, &d.TooLarge, &d.Undecided}
}

func encodeResult(op *limiter.Operation) []byte {
	w := make(writer, 0, 32).flags(&op.Allowed).string(op.ID)
	if op.ID != "" {
		w = w.int(op.Expires.Unix())
	}
	for i := range op.Asks {
		d := &op.Asks[i].Decision
		flags := resultFlags(d)
		w = w.flags(flags[:]...).int(d.Cost).int(int64(d.Level)).int(int64(d.RetryAfter)).int(int64(d.ResetAfter)).int(int64(d.LockedFor))
	}
	if hasChain(op.Asks) || hasFormerShares(op.Asks) {
		return w.uint(uint64(op.Repeat)).chains(op.Asks)
	} else if op.Repeat != limiter.First {
		w = w.uint(uint64(op.Repeat))
	}
	return w
}

// decodeResult sets the result of an operation, and returns false if there is none.
func decodeResult(b []byte, op *limiter.Operation) bool {
	if len(b) == 0 {
		return false
	}
	r := reader{b: b}
	r.flags(&op.Allowed)
	if op.ID = string(r.bytes()); op.ID != "" {
		op.Expires = time.Unix(r.int(), 0).UTC()
	}
	for i := range op.Asks {
		d := &op.Asks[i].Decision
		flags := resultFlags(d)
		r.flags(flags[:]...)
		d.Cost, d.Level = r.int(), crdt.Milli(r.int())
		d.RetryAfter, d.ResetAfter, d.LockedFor = time.Duration(r.int()), time.Duration(r.int()), time.Duration(r.int())
	}
	if (hasKey(op) || hasChain(op.Asks)) && len(r.b) > 0 {
		op.Repeat = limiter.Repeat(r.upTo(uint64(limiter.Ended)))
	}
	if (hasKey(op) || hasChain(op.Asks)) && len(r.b) > 0 {
		r.chains(op.Asks)
	}
	return r.err == nil
}
