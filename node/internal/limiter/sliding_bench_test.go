package limiter

import (
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

const (
	cellStep = time.Minute / 32 // slightly longer than a cell (one time slice of the window), so each take gets its own
	allCells = 33               // the number of takes, a cellStep apart, that count at once
)

// minuteLimit is a limiter with one limit of some tokens per minute. Its clocks move only in pass.
type minuteLimit struct {
	*Limiter
	tb   testing.TB
	keys []string
	now  time.Time // the time of day

	systemTime time.Time // only written
}

// newMinuteLimit returns a sliding window, or a token bucket with the same capacity and average rate.
func newMinuteLimit(tb testing.TB, sliding bool, capacity int64, keys []string) *minuteLimit {
	const maxBuckets = 2_000_000
	n := quietNode(tb, capacity, fmt.Sprint(capacity, "/m"), maxBuckets)
	if sliding {
		d := crdt.Definition{Name: "bench", Capacity: crdt.Milli(capacity) * crdt.Token, Sliding: time.Minute, MaxBuckets: maxBuckets}
		if err := n.Force([]crdt.Definition{d}, 3); err != nil {
			tb.Fatal(err)
		}
	}
	m := &minuteLimit{n, tb, keys, time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC), time.Time{}}
	n.clock.Wall = func() time.Time {
		m.systemTime = time.Now() // a real node reads the system clock here, and the benchmark has to include that cost
		return m.now
	}
	alone := &gossip.View{Self: "edge-1", Members: []gossip.Member{{Node: "edge-1"}}}
	n.clock.View = func() *gossip.View { return alone }
	n.refill.Tick(m.now, alone)
	n.Tick(true)
	if !n.KnowsTime() {
		tb.Fatal("the limiter does not know the time, so no cell would expire")
	}
	return m
}

func (m *minuteLimit) pass(d time.Duration) {
	m.refill.Shown[crdt.Quorum].Add(int64(d))
	m.now = m.now.Add(d)
}

// takeEach takes one token for each key, and fails unless each take has the given result.
func (m *minuteLimit) takeEach(allowed bool) {
	for _, key := range m.keys {
		if d, err := m.Take("bench", key, 1); err != nil || d.Allowed != allowed {
			m.tb.Fatal(d, err)
		}
	}
}

// useCells takes one token for each key in each of the window's next cells, which are the time
// slices in which it counts takes.
func (m *minuteLimit) useCells(cells int) {
	for range cells {
		m.pass(cellStep)
		m.takeEach(true)
	}
}

// appendTimes is like takeEach, but works in batches of keys, and appends each batch's nanoseconds
// per take. The batches are short, so that only a few of them are interrupted by other programs.
func (m *minuteLimit) appendTimes(times []float64, allowed bool) []float64 {
	batch := *m
	for batch.keys = range slices.Chunk(m.keys, 200) {
		began := time.Now()
		batch.takeEach(allowed)
		times = append(times, float64(time.Since(began))/float64(len(batch.keys)))
	}
	return times
}

// exhaust takes the remaining tokens of each key.
func (m *minuteLimit) exhaust() {
	for _, key := range m.keys {
		for d, _ := m.Take("bench", key, 1); d.Allowed; {
			d, _ = m.Take("bench", key, 1)
		}
	}
}

func TestASlidingTakeAllocatesOnlyForANewCell(t *testing.T) {
	m := newMinuteLimit(t, true, 1000, benchKeys(1))
	m.useCells(20 * allCells) // enough takes for the shard to have allocated its counters
	// AllocsPerRun rounds down, so the 100 takes are a single run.
	hundredTakes := func(allowed bool, gap time.Duration) float64 {
		return testing.AllocsPerRun(1, func() {
			for range 100 {
				m.pass(gap)
				m.takeEach(allowed)
			}
		})
	}
	if got := hundredTakes(true, time.Microsecond); got != 0 {
		t.Errorf("100 takes in the newest cell: %v allocations", got)
	}
	if got := hundredTakes(true, cellStep); got > 100 {
		t.Errorf("100 takes in a new cell each: %v allocations, want at most 100", got)
	}
	m.exhaust()
	if got := hundredTakes(false, time.Microsecond); got != 0 {
		t.Errorf("100 denied takes: %v allocations", got)
	}
}

// BenchmarkSlidingTake alternates between rounds of takes from a sliding window and from a token
// bucket, and reports the medians. Each key has takes in every time slice of its window. The
// sliding window should take at most twice as long as the token bucket.
func BenchmarkSlidingTake(b *testing.B) {
	const round = 10_000 // takes
	for _, c := range []struct {
		name     string
		keys     int
		capacity int64
		allowed  bool
		gap      time.Duration // between rounds
	}{
		{"allowed", 1, 60_000_000, true, 20 * time.Millisecond},
		{"allowed", round, 60_000_000, true, 20 * time.Millisecond},
		{"new-cell", round, 100, true, cellStep},
		{"denied", 1, 100, false, 0},
		{"denied", round, 100, false, 0},
	} {
		b.Run(fmt.Sprintf("%s/keys=%d", c.name, c.keys), func(b *testing.B) {
			var limits [2]*minuteLimit
			for i := range limits {
				m := newMinuteLimit(b, i == 0, c.capacity, benchKeys(c.keys))
				m.useCells(allCells)
				if !c.allowed {
					m.exhaust()
				}
				m.keys = slices.Repeat(m.keys, round/c.keys)
				limits[i] = m
			}
			var times [2][]float64
			for b.Loop() {
				for i, m := range limits {
					m.pass(c.gap)
					times[i] = m.appendTimes(times[i], c.allowed)
				}
			}
			median := func(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(median(times[0]), "sliding-ns")
			b.ReportMetric(median(times[1]), "bucket-ns")
			b.ReportMetric(median(times[0])/median(times[1]), "sliding/bucket")
		})
	}
}

// BenchmarkSlidingMemory reports the heap for each of 200,000 keys of 16 bytes that are used
// through one node. Run it with -benchtime 1x.
func BenchmarkSlidingMemory(b *testing.B) {
	heap := func() float64 {
		runtime.GC()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc)
	}
	for _, c := range []struct {
		name    string
		sliding bool
		cells   int
	}{{"bucket", false, 1}, {"one-cell", true, 1}, {"all-cells", true, 2 * allCells}} {
		b.Run(c.name, func(b *testing.B) {
			for b.Loop() {
				m := newMinuteLimit(b, c.sliding, 100, benchKeys(200_000))
				before := heap()
				m.useCells(c.cells)
				m.Buckets().Drain(nil, false)
				b.ReportMetric((heap()-before)/float64(len(m.keys)), "B/key")
				runtime.KeepAlive(m)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}
