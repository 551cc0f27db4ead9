package replica

import (
	"slices"
	"testing"

	"github.com/openclaw/edge/node/internal/clock/refill"
)

func withKinds(kinds ...Kind) *Replica {
	for i := range kinds {
		kinds[i].Collection = &letters{text: string(rune('a' + kinds[i].ID))}
	}
	return New(Config{Kinds: kinds, Together: &nobody{}, Refill: refill.New(refill.Config{})})
}

func TestPayloadsUseExplicitIDs(t *testing.T) {
	from := withKinds(Kind{ID: 0}, Kind{ID: 1}, Kind{ID: 2}, Kind{ID: 4, Bits: 26}, Kind{ID: 3, Bits: 26})
	payload, covered := from.Pack(nil, []uint32{3<<30 - 1, 3 << 30, 3<<30 + 1<<26 - 1, 3<<30 + 1<<26}, 1000, 0)
	if want := "\x02\x01c\x04\x02ee\x03\x01d"; string(payload) != want || covered != 4 {
		t.Fatalf("payload %q covers %d items, want %q", payload, covered, want)
	}
	to := withKinds(Kind{ID: 3, Bits: 4}, Kind{ID: 4, Bits: 8})
	if ids, err := to.Unpack(payload, nil); err != nil || !slices.Equal(ids, []uint32{17, 1}) {
		t.Errorf("Unpack = %v, %v", ids, err)
	}
}

func TestANewKindGoesOnlyToPeersThatKnowIt(t *testing.T) {
	r := withKinds(Kind{ID: 3, Since: 2})
	for version, want := range []bool{false, false, true, true} {
		payload, _ := r.Pack(nil, []uint32{1}, 1000, version)
		if states := audited(t, r, version); (len(payload) > 0) != want || (len(states) > 0) != want {
			t.Errorf("version %d: payload %q, audit %v", version, payload, states)
		}
	}
	if ids, err := r.Unpack([]byte("\x03\x01d"), nil); err != nil || len(ids) != 1 {
		t.Errorf("Unpack = %v, %v", ids, err)
	}
}

func TestConflictingKindsPanic(t *testing.T) {
	for name, kinds := range map[string][]Kind{
		"same ID":        {{ID: 1}, {ID: 1}},
		"too many items": {{ID: 0}, {ID: 1}, {ID: 2}, {ID: 3}, {ID: 4, Bits: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			defer func() {
				if recover() == nil {
					t.Error("New accepted the kinds")
				}
			}()
			withKinds(kinds...)
		})
	}
}
