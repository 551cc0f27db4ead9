package strict

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/node/limiter"
)

var (
	aTerm   = election.Term{Number: 7, Writer: 300, Node: 2}
	anEpoch = election.Epoch{Term: election.Term{Number: 6, Writer: 301, Node: 3}, Changes: 1}
	aSaved  = election.Saved{Term: aTerm, History: election.History{Origins: []uint64{5, 9}, Epoch: anEpoch, Voters: []election.ID{2, 3, 200}, Used: true},
		Unmerged: []election.History{{Origins: []uint64{8}, Epoch: election.Epoch{Term: aTerm}, Voters: []election.ID{4}, Used: true}}, Enrolled: true, StoppedAs: 3}
	aMember = election.Member{ID: 3, Writer: 301}
	aState  = state{[]byte("b"), []byte("rs")}
	aLimit  = &limiter.Limit{Definition: crdt.Definition{Name: "l"}}
)

// message is one format, with an example and its bytes.
type message struct {
	name, golden string
	example      any
	encode       func(any) []byte
	decode       func([]byte) (any, error)
}

func format[T any](name, golden string, example T, encode func(*T) []byte, decode func([]byte) (T, error)) message {
	return message{name, golden, example, func(v any) []byte { m := v.(T); return encode(&m) }, func(b []byte) (any, error) { return decode(b) }}
}

type storeMessage struct {
	term  election.Term
	state state
}

// The formats of gossip version 3, and what version 4 appends to both.
const (
	releasedFile   = "0107ac020206ad020301030203c801"
	releasedStatus = "03ad0207ac020206ad020301030203c8010906ad02030115e80704"
	more           = "05030205090107ac02020001040108"
)

func TestAnOlderNodeIsEstablishedAndHasDecided(t *testing.T) {
	want := election.Saved{Term: aTerm, Established: true, Enrolled: true,
		History: election.History{Origins: []uint64{election.Unnamed}, Epoch: anEpoch, Voters: aSaved.Voters, Used: true}}
	file, _ := hex.DecodeString(releasedFile)
	if got, err := decodeSaved(file); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("file: %+v, %v", got, err)
	}
	status, _ := hex.DecodeString(releasedStatus)
	if got, err := decodeStatus(status); err != nil || !reflect.DeepEqual(got.Saved, want) {
		t.Errorf("status: %+v, %v", got, err)
	}
}

// messages must keep their bytes: nodes of different versions exchange them.
var messages = []message{
	format("file", releasedFile+more, aSaved, encodeSaved, decodeSaved),
	format("status", releasedStatus+more,
		statusMessage{election.Status{Saved: aSaved, Serial: 9, Synced: anEpoch, Serving: true, Relays: true, Leaving: true}, aMember, 1000, 4},
		(*statusMessage).encode, decodeStatus),
	format("mark", "ad0206ad020301020509", markNote{301, anEpoch, []uint64{5, 9}}, (*markNote).encode, decodeMarkNote),
	format("copy", "03f4030162027273", copyPage{3, 500, aState}, (*copyPage).encode, decodeCopyPage),
	format("overview", "0209000000000000000000000000"+"01ac02"+"05", overview{summary{0: {2, 9}, 7: {1, 300}}, 5}, (*overview).encode, decodeOverview),
	format("comparison", "03f4034010"+"0000000000000001"+"0000000000000102", comparison{3, 500, 64, []uint64{1, 258}}, (*comparison).encode, decodeComparison),
	format("differences", "f40301620272730162027273", differences{500, aState, aState}, (*differences).encode, decodeDifferences),
	format("store", "07ac02020162027273", storeMessage{aTerm, aState}, func(m *storeMessage) []byte { return encodeStore(m.term, m.state) },
		func(b []byte) (m storeMessage, err error) { m.term, m.state, err = decodeStore(b); return m, err }),
	format("batch", "03ad02050402ac0207ac0202080102010100",
		batch{origin: aMember, id: 5, floor: 4, to: election.Member{ID: 2, Writer: 300}, term: aTerm, edition: 8, canStore: true, operations: [][]byte{{1}, {}}},
		(*batch).encode, decodeBatch),
	format("verdict", "0207ac0202020101000162027273", verdict{outcomeStoreToConfirm, aTerm, [][]byte{{1}, {}}, aState}, (*verdict).encode, decodeVerdict),
	format("operation", "0101678094ebdc0301016c016b0300010000",
		limiter.Operation{Kind: limiter.OpReserve, Group: "g", TTL: time.Second, Asks: []limiter.Ask{{Key: "k", Decision: limiter.Decision{Limit: aLimit, Cost: 3, Exempt: true}}}},
		new(Service).encodeOperation, func(b []byte) (limiter.Operation, error) {
			op, err := decodeOperation(b)
			for i := range op.Asks {
				op.Asks[i].Limit = &limiter.Limit{Definition: crdt.Definition{Name: op.names[i].limit}}
			}
			op.Kind %= limiter.OpShare // whose encoding reads the node's state
			return op.Operation, err
		}),
	format("result", "01026964d00f810106090c0e10",
		limiter.Operation{Allowed: true, ID: "id", Expires: time.Unix(1000, 0).UTC(),
			Asks: []limiter.Ask{{Decision: limiter.Decision{Allowed: true, Undecided: true, Cost: 3, Level: -5, RetryAfter: 6, ResetAfter: 7, LockedFor: 8}}}},
		encodeResult, func(b []byte) (limiter.Operation, error) {
			op := limiter.Operation{Asks: make([]limiter.Ask, 1)}
			if !decodeResult(b, &op) {
				return op, errMalformed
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
			if _, err := m.decode(encoded[:size]); err == nil && m.golden[2*size:] != more {
				t.Errorf("%s: accepted when truncated to %d bytes", m.name, size)
			}
		}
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

// No operation makes the coordinator panic, or respond with something that does not decode.
func FuzzOperations(f *testing.F) {
	for kind := range uint64(limiter.OpShare) + 1 {
		f.Add([]byte(writer{}.uint(kind).string("").uint(uint64(time.Minute), 1).string("ten").string("k").uint(3, 0, 0).state(state{})))
	}
	f.Fuzz(func(t *testing.T, operation []byte) {
		s := newScripted(t)
		b := s.take(1, 1)
		b.operations = append(b.operations, operation)
		response, err := s.answerDecide(b.encode())
		if err == nil {
			_, err = decodeVerdict(response)
		}
		if err != nil {
			t.Error(err)
		}
	})
}

// A named key of "Bearer " normalizes to nothing, and must not make the coordinator reject a batch.
func TestAnOperationMayHaveAnEmptyKey(t *testing.T) {
	sent := &limiter.Operation{Kind: limiter.OpTake, Asks: []limiter.Ask{{Decision: limiter.Decision{Limit: aLimit, Cost: 1}}}}
	if op, err := decodeOperation(new(Service).encodeOperation(sent)); err != nil || len(op.Asks) != 1 {
		t.Errorf("got %+v, %v", op, err)
	}
}
