package snapshot

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/testnet/seeds"
)

const redundantAfter = 1 << 32

// retiredSpecs are the retired segments of a toy. Their payloads have the form of a delta.
var retiredSpecs = []SegmentSpec{
	{Name: "r0", Prefix: "rating_plans", Retired: &Retired{Successors: []int{2}}},
	{Name: "r1", Prefix: "rating_bucket", Retired: &Retired{Successors: []int{0, 1, 2, 3}, RedundantAfter: redundantAfter}},
}

func isRetiredKey(key string) bool {
	return strings.Contains(key, ":r0:") || strings.Contains(key, ":r1:")
}

func retiredKeys(m *memory) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.values())), func(key string) bool { return !isRetiredKey(key) })
}

// retiredValue returns a value of a retired segment that has one item in each of the given segments.
func retiredValue(spec SegmentSpec, node string, writer, sequence uint64, item string, segments []int) persist.Value {
	var items [toySegments]map[string]int
	for _, i := range segments {
		items[i] = map[string]int{item: 1}
	}
	payload, _ := json.Marshal(items)
	s := segment.Segment{Name: spec.Name, Cluster: "toys", Node: node, Writer: writer, Sequence: sequence, Time: time.Now(), Clock: []byte("old"), Payload: payload}
	data, err := s.Bytes()
	if err != nil {
		panic(err)
	}
	return persist.Value{Key: s.Key(spec.Prefix).String(), Version: sequence, Data: data}
}

// rollbacks is a world in which nodes of the previous release keep leaving retired values behind.
type rollbacks struct {
	*world
	t *testing.T

	mu      sync.Mutex
	planted []plantedItem
}

type plantedItem struct {
	store   *memory
	at      time.Time
	segment int
	name    string
}

// plant stores a retired value of an earlier run of a node, or of a node that is no member.
func (w *rollbacks) plant() {
	r := w.random
	n, spec := w.nodes[r.IntN(len(w.nodes))], retiredSpecs[r.IntN(len(retiredSpecs))]
	store, node := []*memory{w.kv, w.redis, n.disk}[r.IntN(3)], []string{n.name, "removed"}[r.IntN(2)]
	writer, sequence := r.Uint64(), 1+r.Uint64N(100)+redundantAfter*r.Uint64N(2)
	segments := slices.DeleteFunc(slices.Clone(spec.Retired.Successors), func(int) bool { return r.IntN(3) == 0 })
	if spec.Retired.isRedundant(&segment.Segment{Sequence: sequence}) {
		store.apply([]persist.Value{retiredValue(spec, node, writer, sequence, "redundant", segments)})
		return
	}
	name := fmt.Sprint("item of ", writer)
	store.apply([]persist.Value{retiredValue(spec, node, writer, sequence, name, segments)})
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range segments {
		w.planted = append(w.planted, plantedItem{store, time.Now(), i, name})
	}
}

// check fails the test if a crash of all nodes would now lose a planted item. Each store must keep
// its own items, except that those of the fallback move to the primary store. The latter must also
// show them to the reader with the oldest view.
func (w *rollbacks) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, worst := w.kv.staleContent()
	has := map[*memory]content{w.kv: contentOf(w.kv), w.redis: contentOf(w.redis)}
	for _, n := range w.nodes {
		has[n.disk] = contentOf(n.disk)
	}
	for _, p := range w.planted {
		id := fmt.Sprintf("%d/%s", p.segment, p.name)
		isKept := has[p.store][id] > 0
		if p.store == w.redis {
			isKept = isKept || worst[id] > 0
		} else if p.store == w.kv && time.Since(p.at) > w.kv.lag {
			isKept = isKept && worst[id] > 0
		}
		if !isKept && !w.t.Failed() {
			w.t.Errorf("%s has lost %s", p.store.name, id)
		}
	}
}

func (w *rollbacks) stores() []*memory {
	all := []*memory{w.kv, w.redis}
	for _, n := range w.nodes {
		all = append(all, n.disk)
	}
	return all
}

func (w *rollbacks) calls(op string) (count int) {
	for _, m := range w.stores() {
		count += m.count(op)
	}
	return count
}

// Stores fail and nodes crash while retired values keep appearing. After each delete, the stores
// must still hold all their items. After a quiet period, no such value is left, and the nodes are idle.
func TestRetiredValuesAreDeletedWithoutLoss(t *testing.T) {
	seeds.Run(t, 40, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			w := &rollbacks{world: newWorld(seed, seed%2 == 0), t: t}
			w.retired = retiredSpecs
			w.isIdle = seed%4 > 1 // so that some successors stay empty
			for _, m := range w.stores() {
				m.removed = w.check
			}
			for range 40 {
				if w.random.IntN(3) == 0 {
					w.plant()
				}
				n := w.nodes[w.random.IntN(len(w.nodes))]
				if w.random.IntN(6) == 0 {
					n.disk.setFault(w.weather(n.disk))
				}
				w.step()
				w.check()
			}
			w.wantCleanAndIdle()
		})
	})
}

func (w *rollbacks) wantCleanAndIdle() {
	for _, m := range w.stores() {
		m.setFault(nil)
	}
	for _, n := range w.nodes {
		if !n.alive.Load() {
			w.start(n)
		}
		defer w.kill(n)
	}
	time.Sleep(15 * time.Minute)
	w.check()
	for _, m := range w.stores() {
		if left := retiredKeys(m); len(left) > 0 {
			w.t.Errorf("%s still has %v", m.name, left)
		}
		if slices.ContainsFunc(slices.Concat(m.puts()...), isRetiredKey) {
			w.t.Errorf("a retired segment was written to %s", m.name)
		}
	}
	for _, n := range w.nodes {
		for id := range n.y.content() {
			if strings.HasSuffix(id, "redundant") {
				w.t.Errorf("%s has joined a redundant payload", n.name)
			}
		}
	}
	const minutes, prefixes = 18, 2
	puts, lists := w.calls("put"), w.calls("list")
	time.Sleep(minutes * time.Minute)
	reconciles := len(w.nodes) * (minutes*10/9 + 1) // one a minute, less 10% of jitter
	if w.calls("put") > puts || w.calls("list")-lists > reconciles*(1+2*prefixes) {
		w.t.Errorf("idle nodes have made %d puts and %d listings", w.calls("put")-puts, w.calls("list")-lists)
	}
}

// A member of the previous release keeps its values until it restarts. A redundant one then costs
// no copy of another owner's segments.
func TestRetiredValuesOfARunningWriterStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, y := newMemory("kv", time.Minute), newToy(toySegments)
		y.owns = func(segment int) bool { return segment == 0 }
		for i := range toySegments {
			y.raise(i, "x", 1)
		}
		var hasRestarted atomic.Bool
		cfg := toyConfig(y, kv, nil, nil)
		cfg.Segments = append(cfg.Segments, retiredSpecs...)
		cfg.Current = func(string, uint64) bool { return !hasRestarted.Load() }
		kv.apply([]persist.Value{retiredValue(retiredSpecs[1], "b", 7, redundantAfter+1, "redundant", []int{1})})
		defer run(t, mustNew(t, cfg))()
		time.Sleep(time.Hour)
		if len(retiredKeys(kv)) != 1 {
			t.Error("the value of a running writer was deleted")
		}
		hasRestarted.Store(true)
		time.Sleep(15 * time.Minute)
		if keys := slices.Collect(maps.Keys(kv.values())); !slices.Equal(keys, []string{"rating_bucket:00:a:0000000000000001"}) {
			t.Errorf("kv has %v, want only the segment that this node owns", keys)
		}
	})
}

// Until a checkpoint, a restart counts the values of the earlier run, even those without items.
func TestARetiredValueOnDiskWaitsForACheckpoint(t *testing.T) {
	disk, y := newMemory("disk", 0), newToy(toySegments)
	cfg := toyConfig(y, newMemory("kv", 0), nil, disk)
	cfg.Segments = append(cfg.Segments, retiredSpecs...)
	disk.apply([]persist.Value{retiredValue(retiredSpecs[1], "a", 7, redundantAfter+1, "redundant", nil)})
	m := mustNew(t, cfg)
	y.raise(3, "x", 1)
	for _, isFull := range []bool{true, false} {
		disk.setFault(func(op string, _ int) fault {
			if op == "put" && isFull {
				return fault{err: disk.down(persist.Failed)}
			}
			return fault{}
		})
		for range 3 {
			if err := m.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			m.reconcile(t.Context())
		}
		if left := retiredKeys(disk); (len(left) > 0) != isFull {
			t.Errorf("the disk is full: %v, and has %v", isFull, left)
		}
	}
}

func TestARetiredSegmentNeedsSuccessorsThatAreWritten(t *testing.T) {
	for _, successors := range [][]int{nil, {-1}, {toySegments}, {toySegments + 1}} {
		cfg := toyConfig(newToy(toySegments), newMemory("kv", 0), nil, nil)
		cfg.Segments = append(cfg.Segments, SegmentSpec{Name: "r0", Prefix: "p", Retired: &Retired{Successors: successors}})
		if _, err := New(cfg); err == nil {
			t.Errorf("New accepted the successors %v", successors)
		}
	}
}
