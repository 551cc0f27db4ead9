package strict

import (
	"errors"
	"math"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/private"
	"github.com/openclaw/edge/node/internal/strict/codec"
	"github.com/openclaw/edge/node/internal/strict/group"
)

// Every message is a sequence of varints and byte strings (package codec):
//
//	node     hash of its name, writer
//	effects  buckets, records
//	writes   [kind, batch …]
//	batch    origin node, id, floor, leader node, term, leader's writer, hash of its name, edition, flags, [operation…], log, after, writes
//	verdict  outcome, term, leader's writer, hash of its name, [result…], effects, number
//	entry    format 1, leader's writer, number, time, clock, horizon, origin's writer, id, [result…], effects, writes
//
// Older releases end a batch after its operations, and a verdict after its effects.
const entryFormat = 1

// batchID identifies a batch, also when it is sent again.
type batchID struct{ origin, serial uint64 }

// batch is what a node sends to the leader in one message.
type batch struct {
	batchID
	floor      uint64     // the origin has finished all its batches with lower serials
	term       group.Term // in which it may be executed
	edition    uint64     // of the origin's limits
	operations [][]byte
	writes     []durable.Batch // go into the entry unchanged
	after      uint64          // the number of an entry that the leader must have applied first

	originName, leader, leaderName uint64 // only older releases use these

	arrived time.Time // not sent
}

func (b *batch) encode() []byte {
	w := make(codec.Writer, 0, 512).Uint(b.originName, b.origin, b.serial, b.floor, b.leaderName, b.leader)
	w = w.Uint(b.term.Number, b.leader, b.leaderName, b.edition).Flags().List(b.operations)
	return appendWrites(w.Uint(b.term.Log, b.after), b.writes)
}

func decodeBatch(encoded []byte) (b batch, err error) {
	r := codec.NewReader(encoded)
	b.originName, b.origin, b.serial, b.floor, b.leaderName, b.leader = r.Uint(), r.Uint(), r.Uint(), r.Uint(), r.Uint(), r.Uint()
	b.term.Number, _, _, b.edition = r.Uint(), r.Uint(), r.Uint(), r.Uint()
	r.Flags()
	b.operations = r.List()
	if len(r.Rest()) > 0 {
		b.term.Log, b.after, b.writes = r.Uint(), r.Uint(), readWrites(r)
	}
	return b, r.Err()
}

// outcome is what has become of one attempt to send a batch. The numbers are part of the wire format.
type outcome uint8

const (
	refused   outcome = 0 // it has not been executed, and never will be
	unknown   outcome = 1
	committed outcome = 3
)

// verdict is the response to a batch.
type verdict struct {
	outcome outcome
	results [][]byte
	effects private.Effects
	number  uint64 // of its entry
}

func (v *verdict) encode(to *batch) []byte {
	w := make(codec.Writer, 0, 1024).Uint(uint64(v.outcome), to.term.Number, to.leader, to.leaderName).List(v.results)
	return appendEffects(w, v.effects).Uint(v.number)
}

func decodeVerdict(encoded []byte) (v verdict, err error) {
	r := codec.NewReader(encoded)
	v.outcome, _, _, _ = outcome(r.UpTo(uint64(committed))), r.Uint(), r.Uint(), r.Uint()
	v.results, v.effects = r.List(), readEffects(r)
	if len(r.Rest()) > 0 {
		v.number = r.Uint()
	}
	return v, r.Err()
}

// entry is the data of an entry of the log.
type entry struct {
	leader  uint64
	number  uint64       // ascends in each run of a leader
	madeMS  int64        // Unix time
	clock   crdt.Instant // the refill clock of strict limits
	horizon int64        // see node/reserve/horizon.go
	batch   batchID      // zero if the leader has made it on its own
	results [][]byte
	effects private.Effects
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
	e.leader, e.number, e.madeMS, e.clock, e.horizon = r.Uint(), r.Uint(), r.Int(), crdt.Instant(r.UpTo(1<<61)), r.Int()
	e.batch, e.results = batchID{r.Uint(), r.Uint()}, r.List()
	e.effects, e.writes = readEffects(r), readWrites(r)
	return e, r.Err()
}

func appendEffects(w codec.Writer, e private.Effects) codec.Writer {
	return w.Bytes(e.Buckets).Bytes(e.Records)
}

func readEffects(r *codec.Reader) private.Effects {
	return private.Effects{Buckets: r.Bytes(), Records: r.Bytes()}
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
