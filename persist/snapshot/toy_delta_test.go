package snapshot

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// deltaToy is a toy whose segments are one family. The payload of a delta is a list with an object
// for each segment.
type deltaToy struct {
	*toy
	count     int // of segments
	from, to  int // the present delta starts at log[from], and the next one at log[to]
	whole     uint64
	estimate  int
	uncertain error // the result of a checkpoint
}

var _ DeltaState = (*deltaToy)(nil)

// withDeltas gives the toy of cfg deltas.
func withDeltas(cfg *Config) *deltaToy {
	y := &deltaToy{toy: cfg.State.(*toy), count: len(cfg.Segments)}
	cfg.State = y
	return y
}

func (y *deltaToy) Families() map[int]int  { return map[int]int{0: y.count} }
func (y *deltaToy) CheckpointFailed() bool { return y.uncertain != nil }

func (y *deltaToy) NextDelta(int) (size int, whole uint64) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.from, y.to = y.to, len(y.log)
	whole, y.whole = y.whole, 0
	return y.estimate, whole
}

func (y *deltaToy) PackWithDeltas(ctx context.Context, segments []int, deltas []DeltaRequest, emit func(int, []byte) error) error {
	if err := y.Pack(ctx, segments, emit); err != nil {
		return err
	}
	for k, d := range deltas {
		pieces := make([][toySegments]map[string]int, max(y.pieces, 1))
		y.mu.Lock()
		for n, e := range y.log[y.from:] {
			if d.Segments>>e.segment&1 == 1 {
				p := &pieces[n%len(pieces)][e.segment]
				if *p == nil {
					*p = map[string]int{}
				}
				(*p)[e.name] = e.number
			}
		}
		y.mu.Unlock()
		for _, p := range pieces {
			data, _ := json.Marshal(p)
			if err := emit(^k, data); err != nil {
				return err
			}
		}
	}
	return nil
}

func (y *deltaToy) JoinChain(int) ChainJoiner {
	return func(s *segment.Segment, isDelta bool, segments uint64) ([]byte, error) {
		if !isDelta {
			return nil, y.Join(s)
		}
		return nil, y.joinDelta(s, segments)
	}
}

func (y *toy) joinDelta(s *segment.Segment, segments uint64) error {
	var found [toySegments]map[string]int
	if err := json.Unmarshal(s.Payload, &found); err != nil {
		return err
	}
	for i, numbers := range found {
		for name, number := range numbers {
			if segments>>i&1 == 1 {
				y.raise(i, name, number)
			}
		}
	}
	return nil
}

// joinAll joins the values of one store. Like a restore, it takes from a delta only the segments
// whose base is there.
func (y *toy) joinAll(values map[string]persist.Value) {
	var deltas []*segment.Segment
	bases := map[uint64]uint64{} // by writer
	for _, v := range values {
		switch s, err := segment.Decode(v.Data); {
		case err != nil:
		case s.Part >= firstDelta:
			deltas = append(deltas, s)
		default:
			var i int
			fmt.Sscanf(s.Name, "%d", &i)
			bases[s.Writer] |= 1 << i
			y.Join(s)
		}
	}
	for _, s := range deltas {
		y.joinDelta(s, bases[s.Writer])
	}
}

// staleContent returns what the store held its lag ago. It also returns the least that a reader can
// get now, who sees old bases and the present deltas.
func (m *memory) staleContent() (then, worst content) {
	m.mu.Lock()
	old, mixed := map[string]persist.Value{}, map[string]persist.Value{}
	for key := range m.history {
		before, now := m.at(key, time.Now().Add(-m.lag)), m.at(key, time.Now())
		if !before.there {
			continue
		}
		old[key] = before.value
		if now.there && isDeltaKey(key) {
			mixed[key] = now.value
		} else if now.there {
			mixed[key] = before.value
		}
	}
	m.mu.Unlock()
	a, b := newToy(toySegments), newToy(toySegments)
	a.joinAll(old)
	b.joinAll(mixed)
	return a.content(), b.content()
}

func isDeltaKey(key string) bool {
	k, err := segment.ParseKey(key)
	return err == nil && k.Part >= firstDelta
}

// deltasIn returns how many deltas a store holds.
func deltasIn(m *memory) (count int) {
	for key := range m.values() {
		if isDeltaKey(key) {
			count++
		}
	}
	return count
}
