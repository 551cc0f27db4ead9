package memory

import "time"

const (
	programBytes = 56 << 20 // what a busy node without data needs: the mapped executable, the runtime, garbage and emptyHeap
	emptyHeap    = 8 << 20
)

// The parts of the heap, which is the memory limit less programBytes.
const (
	workingPart   = 5.0 / 6           // what an operation may hold at its peak; the rest is for garbage, and for gaps that short-lived items leave
	restorePart   = 0.9 * workingPart // the peak of restoring a full node's backup, which therefore fits into a node of the same size
	lastingPart   = 2.0 / 3           // the most data beside which a snapshot and a restart still fit
	sharedPart    = 0.7               // what the data and the connections may use together
	fullDataPart  = 0.6               // about the most heap that the data of a full node has
	thresholdPart = 1.0 / 2           // the load of a full node; the other half is for garbage, snapshots and replication
)

// A Table is a part of a node's data: the buckets of one limit, or all items of another kind.
type Table struct {
	Name    string
	IsLimit bool
}

// Ratings is the table of rated subjects.
var Ratings = Table{Name: "ratings"}

// spare stands for Sizes.Spare among the tables.
var spare = Table{Name: "unused space of removed buckets"}

// Buckets returns the table of a limit.
func Buckets(limit string) Table { return Table{Name: limit, IsLimit: true} }

func (t Table) String() string {
	if t.IsLimit {
		return "limit " + t.Name
	}
	return t.Name
}

// canClose reports whether requests ask the budget before they add to the table. The other tables
// have bounds of their own.
func (t Table) canClose() bool { return t.IsLimit || t == Ratings }

// Sizes is the heap that a node's data needs, in bytes.
type Sizes struct {
	Tables map[Table]int64
	Spare  int64 // left by removed buckets; only other buckets can reuse it
	Saved  int64 // the size of a backup
	Later  int64 // what the tables can need in addition without a new key: after a restore, or once sliding windows are busy

	Besides map[Table]int64 // each table's part of Saved and Later
	Kept    map[Table]int64 // how many buckets of one window a limit keeps at any max_buckets

	IsStarting bool // the tables grow because stored data is loaded

	Added Added
	Lags  []time.Duration // of the replication to each running peer; see backlog.go
}

// SavedBytes estimates the size in a backup of data other than buckets.
func SavedBytes(heap int64) int64 { return heap / 2 }

// heapPart returns a part of the heap of a process with the given limit.
func heapPart(limit int64, part float64) int64 { return int64(float64(limit-programBytes) * part) }

// threshold returns the load at which a node with the given limit is full.
func threshold(limit int64) int64 { return max(1, heapPart(limit, thresholdPart)) }

// countedSpare returns how much of the spare memory counts as data. Some always stays uncounted, so
// that it cannot keep a node full.
func (s Sizes) countedSpare(threshold int64) int64 {
	return max(0, min(s.Spare, threshold)-threshold/4)
}

// total returns the heap of the data.
func (s Sizes) total(threshold int64) int64 {
	sum := s.countedSpare(threshold)
	for _, bytes := range s.Tables {
		sum += bytes
	}
	return sum
}

// weights returns the bytes by which each table adds to the load, and their sum.
func (s Sizes) weights(threshold int64) (tables map[Table]float64, sum float64) {
	tables = map[Table]float64{}
	add := func(t Table, bytes int64) {
		if bytes > 0 {
			tables[t] = float64(bytes)
			sum += float64(bytes)
		}
	}
	add(spare, s.countedSpare(threshold))
	for t, heap := range s.Tables {
		add(t, heap+s.Besides[t])
	}
	return tables, sum
}

// load returns what counts against the threshold for so many bytes of heap. It follows the peak of
// a restore, which exceeds that of a snapshot or a backup.
func (s Sizes) load(heap int64) int64 {
	restore := Need{Data: heap + s.Later, Working: s.Saved + SnapshotBuffers(s.Saved)}.withSnapshot()
	return int64(float64(restore.Data+restore.Working) * thresholdPart / restorePart)
}
