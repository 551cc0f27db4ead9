package strict

import (
	"errors"
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/codec"
	"github.com/openclaw/edge/node/internal/strict/group"
)

// Every message is a sequence of varints and byte strings (package codec):
//
//	effects  buckets, records
//	writes   [kind, batch …]
//	batch    0, origin's writer, id, floor, 0, 0, term, 0, 0, edition, flags, [operation…], log, after, writes
//	verdict  outcome, 0, 0, 0, [result…], effects, number
//	entry    format 1, leader's writer, number, time, clock, horizon, origin's writer, id, [result…], effects, writes
//
// A 0 is a retired field. It keeps the positions of the others, and readers ignore its value.
const entryFormat = 1

// batchID identifies a batch by its sender's writer ID and a serial number. It stays the same when
// the batch is resent.
type batchID struct{ origin, serial uint64 }

// batch is what a node sends to the leader in one message.
type batch struct {
	batchID
	floor      uint64     // the sender has finished all its batches with lower serials
	term       group.Term // the only term in which the batch may be executed
	edition    uint64     // edition number of the sender's limits
	operations [][]byte
	writes     []durable.Batch // copied into the entry unchanged; see Service.Commit
	after      uint64          // the number of an entry that the leader must have applied first

	arrived time.Time // when the batch reached the leader; not encoded
}

func (b *batch) encode() []byte {
	w := make(codec.Writer, 0, 512).Uint(0, b.origin, b.serial, b.floor, 0, 0)
	w = w.Uint(b.term.Number, 0, 0, b.edition).Flags().List(b.operations)
	return appendWrites(w.Uint(b.term.Log, b.after), b.writes)
}

func decodeBatch(encoded []byte) (b batch, err error) {
	r := codec.NewReader(encoded)
	skipRetired(r, 1)
	b.origin = r.Uint()
	b.serial, b.floor = r.Uint(), r.Uint()
	skipRetired(r, 2)
	b.term.Number = r.Uint()
	skipRetired(r, 2)
	b.edition = r.Uint()
	r.Flags()
	b.operations = r.List()
	b.term.Log = r.Uint()
	b.after = r.Uint()
	b.writes = readWrites(r)
	return b, r.Err()
}

func skipRetired(r *codec.Reader, fields int) {
	for range fields {
		r.Uint()
	}
}

// outcome is the result of one attempt to send a batch. The numbers are part of the wire format.
type outcome uint8

const (
	refused   outcome = 0 // the attempt has not been committed, and never will be
	unknown   outcome = 1 // the attempt may have been committed, or still may be
	committed outcome = 3
)

// verdict is the response to a batch.
type verdict struct {
	outcome outcome
	results [][]byte
	effects reserve.Effects
	number  uint64 // entry.number of the batch's entry
}

func (v *verdict) encode() []byte {
	w := make(codec.Writer, 0, 1024).Uint(uint64(v.outcome), 0, 0, 0).List(v.results)
	return appendEffects(w, v.effects).Uint(v.number)
}

func decodeVerdict(encoded []byte) (v verdict, err error) {
	r := codec.NewReader(encoded)
	v.outcome = outcome(r.UpTo(uint64(committed)))
	skipRetired(r, 3)
	v.results = r.List()
	v.effects = readEffects(r)
	v.number = r.Uint()
	return v, r.Err()
}

// entry is the payload of one log entry.
type entry struct {
	leader  uint64       // writer ID of the node that proposed the entry
	number  uint64       // increases with each entry that this writer proposes; not a Raft index
	madeMS  int64        // when the entry was proposed, in Unix milliseconds
	clock   crdt.Instant // the refill clock of strict limits
	horizon int64        // see node/internal/reserve/horizon.go
	batch   batchID      // zero for an entry of leader.payOwed
	results [][]byte
	effects reserve.Effects
	writes  []durable.Batch
}

func (e *entry) encode() []byte {
	w := make(codec.Writer, 0, 96+24*len(e.results)+len(e.effects.Buckets)+len(e.effects.Records))
	w = w.Uint(entryFormat, e.leader, e.number).Int(e.madeMS).Uint(uint64(e.clock)).Int(e.horizon)
	w = w.Uint(e.batch.origin, e.batch.serial).List(e.results)
	return appendWrites(appendEffects(w, e.effects), e.writes)
}

func decodeEntry(encoded []byte) (e entry, err error) {
	r := codec.NewReader(encoded)
	if r.Uint() != entryFormat {
		return e, errors.New("strict: the log has an entry of a later release; upgrade this node")
	}
	e.leader = r.Uint()
	e.number = r.Uint()
	e.madeMS = r.Int()
	e.clock = crdt.Instant(r.UpTo(1 << 61))
	e.horizon = r.Int()
	e.batch = batchID{r.Uint(), r.Uint()}
	e.results = r.List()
	e.effects = readEffects(r)
	e.writes = readWrites(r)
	return e, r.Err()
}

func appendEffects(w codec.Writer, e reserve.Effects) codec.Writer {
	return w.Bytes(e.Buckets).Bytes(e.Records)
}

func readEffects(r *codec.Reader) reserve.Effects {
	return reserve.Effects{Buckets: r.Bytes(), Records: r.Bytes()}
}

func appendWrites(w codec.Writer, writes []durable.Batch) codec.Writer {
	w = w.Uint(uint64(len(writes)))
	for _, b := range writes {
		w = w.Uint(uint64(b.Kind)).Bytes(b.Data)
	}
	return w
}

func readWrites(r *codec.Reader) (writes []durable.Batch) {
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		writes = append(writes, durable.Batch{Kind: uint8(r.UpTo(math.MaxUint8)), Data: r.Bytes()})
	}
	return writes
}
