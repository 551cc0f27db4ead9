// Package denials records who is denied. Each node counts the denials that it has sent in a bounded table, and adds up the tables of all
// members on request.
//
//	table.go    counting, without a lock or an allocation for a known row
//	sample.go   the request that a row shows
//	service.go  reading the tables of the cluster
//	query.go    which rows a request asks for
//	log.go      log lines, and the expiry of rows
//	metrics.go  the counts by limit and reason
package denials

import (
	"hash/maphash"
	"iter"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
)

const (
	maxRows = 10_000
	ways    = 4 // rows in a set
)

// Denial is one request that a limit has denied, or would have denied if it were enforced.
type Denial struct {
	Limit  *limit.Limit
	Key    string
	Reason api.Reason
	Shadow bool
	Locked bool
	Cost   int64
}

// Table counts the denials of one node, in a set-associative table of fixed size. It is safe for concurrent use.
type Table struct {
	seed    maphash.Seed
	nowMS   atomic.Int64 // see SetTime
	dropped atomic.Uint64
	size    atomic.Int64
	sets    [maxRows / ways][ways]atomic.Pointer[row]

	mu     sync.Mutex // guards totals, and changes of sets
	totals map[series]*atomic.Uint64
}

// rowID identifies a row. It includes shadow, so that counting restarts when a limit leaves shadow mode.
type rowID struct {
	limit, key string
	reason     api.Reason
	shadow     bool
}

type row struct {
	rowID
	of      *limit.Limit // the limit's definition when the row was created; needed to interpret the key
	hash    uint64
	firstMS int64
	total   *atomic.Uint64 // the counter of the row's series

	count  atomic.Uint64
	lastMS atomic.Int64
	cost   atomic.Int64
	locked atomic.Bool
	sample sample

	logged logged
}

// NewTable returns an empty table.
func NewTable(now time.Time) *Table {
	t := &Table{seed: maphash.MakeSeed(), totals: map[series]*atomic.Uint64{}}
	t.SetTime(now)
	return t
}

// SetTime sets the timestamp for subsequent denials. Record does not read the clock, because that would cost as much as the decision itself.
func (t *Table) SetTime(now time.Time) { t.nowMS.Store(now.UnixMilli()) }

// Record counts a denial. It copies the key and the request.
func (t *Table) Record(d *Denial, request Request) {
	hash := maphash.String(t.seed, d.Key) + 31*maphash.String(t.seed, d.Limit.Name)
	r := t.find(d, hash)
	if r == nil {
		r = t.add(d, hash)
	}
	r.count.Add(1)
	r.total.Add(1)
	now := t.nowMS.Load()
	if r.lastMS.Load() != now || r.cost.Load() != d.Cost || r.locked.Load() != d.Locked { // a store would be slower than these loads
		r.lastMS.Store(now)
		r.cost.Store(d.Cost)
		r.locked.Store(d.Locked)
	}
	if request.attributes != nil {
		r.sample.refresh(request, now)
	}
}

func (t *Table) setOf(hash uint64) *[ways]atomic.Pointer[row] {
	return &t.sets[hash%uint64(len(t.sets))]
}

func (t *Table) find(d *Denial, hash uint64) *row {
	set := t.setOf(hash)
	for i := range set {
		r := set[i].Load()
		if r == nil || r.hash != hash {
			continue
		}
		if r.rowID == (rowID{d.Limit.Name, d.Key, d.Reason, d.Shadow}) && r.of.Key == d.Limit.Key {
			return r
		}
	}
	return nil
}

// add creates the row for a denial. If its set is full, it evicts the row with the lowest count, so a flood of new keys mostly evicts other new keys.
func (t *Table) add(d *Denial, hash uint64) *row {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.find(d, hash); r != nil {
		return r
	}
	id := rowID{d.Limit.Name, strings.Clone(d.Key), d.Reason, d.Shadow}
	r := &row{rowID: id, of: d.Limit, hash: hash, firstMS: t.nowMS.Load(), total: t.totalOf(series{id.limit, id.reason, id.shadow})}
	r.lastMS.Store(r.firstMS)
	set := t.setOf(hash)
	weakest := &set[0]
	for i := range set {
		if isWeaker(set[i].Load(), weakest.Load()) {
			weakest = &set[i]
		}
	}
	if replaced := weakest.Swap(r); replaced != nil {
		t.dropped.Add(replaced.count.Load())
	} else {
		t.size.Add(1)
	}
	return r
}

// isWeaker reports whether a should be evicted before b. Empty slots come first, then lower counts, then older last denials.
func isWeaker(a, b *row) bool {
	switch {
	case a == nil || b == nil:
		return b != nil
	case a.count.Load() != b.count.Load():
		return a.count.Load() < b.count.Load()
	}
	return a.lastMS.Load() < b.lastMS.Load()
}

// rows returns an iterator over all rows.
func (t *Table) rows() iter.Seq[*row] {
	return func(yield func(*row) bool) {
		if t.size.Load() == 0 {
			return
		}
		for s := range t.sets {
			for i := range ways {
				if r := t.sets[s][i].Load(); r != nil && !yield(r) {
					return
				}
			}
		}
	}
}

func (t *Table) remove(r *row) {
	t.mu.Lock()
	defer t.mu.Unlock()
	set := t.setOf(r.hash)
	for i := range set {
		if set[i].CompareAndSwap(r, nil) {
			t.size.Add(-1)
		}
	}
}

func (r *row) read() api.Denial {
	return api.Denial{
		Limit: r.limit, Key: r.key, Reason: r.reason, Shadow: r.shadow, Locked: r.locked.Load(), Count: r.count.Load(), Cost: r.cost.Load(),
		FirstAt: time.UnixMilli(r.firstMS).UTC(), LastAt: time.UnixMilli(r.lastMS.Load()).UTC(),
	}
}
