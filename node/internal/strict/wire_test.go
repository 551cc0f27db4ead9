package strict

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/strict/codec"
	"github.com/openclaw/edge/node/internal/strict/group"
)

var (
	someEffects = reserve.Effects{Buckets: []byte("b"), Records: []byte("rs")}
	someWrites  = []durable.Batch{{Kind: 4, Data: []byte("w")}}
	aBatch      = batch{batchID: batchID{301, 5}, floor: 4, term: group.Term{Log: 9, Number: 7}, edition: 8, operations: [][]byte{{1}, {}},
		writes: someWrites, after: 6}
	aVerdict = verdict{committed, [][]byte{{1}, {}}, someEffects, 6}
	aLimit   = &limiter.Limit{Definition: crdt.Definition{Name: "l"}}
)

// message describes one wire format, with an example value and its expected encoding.
type message struct {
	name, golden string
	example      any
	encode       func(any) []byte
	decode       func([]byte) (any, error)
}

func format[T any](name, golden string, example T, encode func(*T) []byte, decode func([]byte) (T, error)) message {
	return message{name, golden, example, func(v any) []byte { m := v.(T); return encode(&m) }, func(b []byte) (any, error) { return decode(b) }}
}

// messages must keep their bytes: nodes of different versions exchange them, and entries are stored.
var messages = []message{
	format("batch", "00ad0205040000070000080002010100090601040177", aBatch, (*batch).encode, decodeBatch),
	format("verdict", "0300000002010100016202727306", aVerdict, (*verdict).encode, decodeVerdict),
	format("entry", "01ac0206020206ad0205010101016202727301040177", entry{300, 6, 1, 2, 3, batchID{301, 5}, [][]byte{{1}}, someEffects, someWrites}, (*entry).encode, decodeEntry),
	format("operation", "0101678094ebdc0301016c016b0300010000",
		limiter.Operation{Kind: limiter.OpReserve, Group: "g", TTL: time.Second, Asks: []limiter.Ask{{Key: "k", Decision: limiter.Decision{Limit: aLimit, Cost: 3, Exempt: true}}}},
		new(Service).encodeOperation, func(b []byte) (limiter.Operation, error) {
			op, err := decodeOperation(b)
			for i := range op.Asks {
				op.Asks[i].Limit = &limiter.Limit{Definition: crdt.Definition{Name: op.names[i].limit}}
			}
			op.Kind %= limiter.OpShare // avoid OpShare and later kinds, because encoding them can read the node's state
			return op.Operation, err
		}),
	format("result", "01026964d00f810106090c0e10",
		limiter.Operation{Allowed: true, ID: "id", Expires: time.Unix(1000, 0).UTC(),
			Asks: []limiter.Ask{{Decision: limiter.Decision{Allowed: true, Undecided: true, Cost: 3, Level: -5, RetryAfter: 6, ResetAfter: 7, LockedFor: 8}}}},
		encodeResult, func(b []byte) (limiter.Operation, error) {
			op := limiter.Operation{Asks: make([]limiter.Ask, 1)}
			if !decodeResult(b, &op) {
				return op, codec.ErrMalformed
			}
			return op, nil
		}),
}

func TestMessagesKeepTheirBytes(t *testing.T) {
	for _, m := range messages {
		encoded := m.encode(m.example)
		if got := hex.EncodeToString(encoded); got != m.golden {
			t.Errorf("%s: got %s, want %s", m.name, got, m.golden)
		}
		for _, b := range [][]byte{encoded, append(bytes.Clone(encoded), "a later field"...)} {
			if got, err := m.decode(b); err != nil || !reflect.DeepEqual(got, m.example) {
				t.Errorf("%s: %x decodes to %+v, %v", m.name, b, got, err)
			}
		}
		for size := range encoded {
			if _, err := m.decode(encoded[:size]); err == nil {
				t.Errorf("%s: truncated to %d bytes: %v", m.name, size, err)
			}
		}
	}
}

// The previous release fills the retired fields when it relays a batch.
func TestRetiredFieldsAreIgnored(t *testing.T) {
	b, _ := hex.DecodeString("03ad02050402ac0207ac0202080002010100090601040177")
	if got, err := decodeBatch(b); err != nil || !reflect.DeepEqual(got, aBatch) {
		t.Errorf("the batch is %+v, %v", got, err)
	}
	b, _ = hex.DecodeString("0307ac020202010100016202727306")
	if got, err := decodeVerdict(b); err != nil || !reflect.DeepEqual(got, aVerdict) {
		t.Errorf("the verdict is %+v, %v", got, err)
	}
}

// Whatever a decoder accepts survives another round of encoding.
func FuzzMessages(f *testing.F) {
	for i, m := range messages {
		f.Add(uint8(i), m.encode(m.example))
	}
	f.Fuzz(func(t *testing.T, kind uint8, b []byte) {
		m := messages[int(kind)%len(messages)]
		first, err := m.decode(b)
		if err != nil {
			return
		}
		if second, err := m.decode(m.encode(first)); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%s: %+v became %+v, %v", m.name, first, second, err)
		}
	})
}

// A named key of "Bearer " normalizes to nothing, and must not make the leader reject a batch.
func TestAnOperationMayHaveAnEmptyKey(t *testing.T) {
	sent := &limiter.Operation{Kind: limiter.OpTake, Asks: []limiter.Ask{{Decision: limiter.Decision{Limit: aLimit, Cost: 1}}}}
	if op, err := decodeOperation(new(Service).encodeOperation(sent)); err != nil || len(op.Asks) != 1 {
		t.Errorf("got %+v, %v", op, err)
	}
}
