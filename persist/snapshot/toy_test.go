package snapshot

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/persist/segment"
)

// toy is a simple State that maps names to numbers. Joining keeps the largest number for each name.
type toy struct {
	mu      sync.Mutex
	numbers []map[string]int
	changes []uint64
	log     []inflation
	counter uint64
	pieces  int // number of parts that a segment is packed into; 0 means one
	turn    int // changes with each Pack, so that entries move between parts
	owns    func(segment int) bool
	joins   int
	moved   bool // entries joined from segment 0 now belong to segment 1
}

// inflation records one change to a toy, with its change number.
type inflation struct {
	segment int
	name    string
	number  int
	change  uint64
}

func newToy(segments int) *toy {
	y := &toy{numbers: make([]map[string]int, segments), changes: make([]uint64, segments)}
	for i := range y.numbers {
		y.numbers[i] = map[string]int{}
	}
	return y
}

func (y *toy) raise(segment int, name string, number int) {
	y.mu.Lock()
	defer y.mu.Unlock()
	y.raiseLocked(segment, name, number)
}

func (y *toy) raiseLocked(segment int, name string, number int) {
	if y.numbers[segment][name] >= number {
		return
	}
	y.numbers[segment][name] = number
	y.counter++
	y.changes[segment] = y.counter
	y.log = append(y.log, inflation{segment, name, number, y.counter})
}

func (y *toy) Changes(dst []uint64) []uint64 {
	y.mu.Lock()
	defer y.mu.Unlock()
	return append(dst, y.changes...)
}

func (y *toy) Owns(segment int) bool { return y.owns == nil || y.owns(segment) }
func (y *toy) Clock() []byte         { return fmt.Append(nil, "after pack ", y.turn) }

func (y *toy) Pack(ctx context.Context, segments []int, emit func(int, []byte) error) error {
	y.turn++
	for _, i := range segments {
		y.mu.Lock()
		names := slices.Sorted(maps.Keys(y.numbers[i]))
		pieces := make([]map[string]int, min(max(y.pieces, 1), len(names)))
		for n, name := range names {
			p := &pieces[(n+y.turn)%len(pieces)]
			if *p == nil {
				*p = map[string]int{}
			}
			(*p)[name] = y.numbers[i][name]
		}
		y.mu.Unlock()
		for _, p := range pieces {
			data, _ := json.Marshal(p)
			if err := emit(i, data); err != nil {
				return err
			}
			clear(data) // a State may reuse its buffer after emit returns
		}
	}
	return nil
}

func (y *toy) Join(s *segment.Segment) error {
	if strings.HasPrefix(s.Name, "r") && len(s.Payload) > 0 { // see retiredSpecs
		return y.joinDelta(s, 1<<toySegments-1)
	}
	var found map[string]int
	if len(s.Payload) > 0 {
		if err := json.Unmarshal(s.Payload, &found); err != nil {
			return err
		}
	}
	var segment int
	fmt.Sscanf(s.Name, "%d", &segment)
	y.mu.Lock()
	defer y.mu.Unlock()
	y.joins++
	if y.moved && segment == 0 {
		segment = 1
	}
	for name, number := range found {
		y.raiseLocked(segment, name, number)
	}
	return nil
}

func (y *toy) get(segment int, name string) int {
	y.mu.Lock()
	defer y.mu.Unlock()
	return y.numbers[segment][name]
}

// content maps "segment/name" to a number.
type content map[string]int

func (c content) raise(segment int, name string, number int) {
	id := fmt.Sprintf("%d/%s", segment, name)
	c[id] = max(c[id], number)
}

// lacks returns an error that names the first entry of want that is missing or lower in c, or nil.
func (c content) lacks(want content) error {
	for _, id := range slices.Sorted(maps.Keys(want)) {
		if c[id] < want[id] {
			return fmt.Errorf("%s is %d, %d was acknowledged", id, c[id], want[id])
		}
	}
	return nil
}

func (y *toy) content() content {
	y.mu.Lock()
	defer y.mu.Unlock()
	c := content{}
	for i, numbers := range y.numbers {
		for name, number := range numbers {
			c.raise(i, name, number)
		}
	}
	return c
}

// contentOf returns the join of all values that the stores currently hold, ignoring their lag.
func contentOf(stores ...*memory) content {
	y := newToy(toySegments)
	for _, m := range stores {
		y.joinAll(m.values())
	}
	return y.content()
}

// acknowledged adds to c what primary and fallback acknowledged to h.
func acknowledged(h *Manager, y *toy, c content) {
	y.mu.Lock()
	defer y.mu.Unlock()
	for _, e := range y.log {
		if s := &h.segments[e.segment]; e.change <= max(s.copies[fallback].change, s.copies[primary].change) {
			c.raise(e.segment, e.name, e.number)
		}
	}
}

const toySegments = 4

func toySpecs() (specs []SegmentSpec) {
	for i := range toySegments {
		specs = append(specs, SegmentSpec{Name: fmt.Sprintf("%02d", i), Prefix: "rating_bucket"})
	}
	return specs
}

// toyConfig returns the Config of a node "a" that uses the given shared stores.
func toyConfig(y *toy, kv, redis, disk *memory) Config {
	cfg := Config{
		Cluster: "toys", Node: "a", Writer: 1, Segments: toySpecs(), Shared: true,
		Every: 10 * time.Second, ReconcileEvery: 5 * time.Minute, State: y, Primary: kv,
		Current: func(string, uint64) bool { return true }, Heard: func(string, uint64) bool { return false },
		Observe: func(string, string, string, time.Duration) {}, SetAside: func(string, []byte, error) {},
		Logger: slog.New(slog.DiscardHandler),
	}
	if redis != nil {
		cfg.Fallback = redis
	}
	if disk != nil {
		cfg.Disk = disk
	}
	return cfg
}

func mustNew(t testing.TB, cfg Config) *Manager {
	t.Helper()
	h, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

// run runs h.Run in the background, until the test ends or stop is called.
func run(t testing.TB, h *Manager) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	over := make(chan struct{})
	go func() { defer close(over); h.Run(ctx) }()
	stop = sync.OnceFunc(func() { cancel(); <-over })
	t.Cleanup(stop)
	return stop
}
