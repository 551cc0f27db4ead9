// Package denials records who is denied. Each node counts the denials that it has sent in a bounded
// table, and adds up the tables of all members on request.
//
//	table.go    counting, without a lock or an allocation for a known row
//	sample.go   the request that a row shows
//	service.go  reading the tables of the cluster
//	query.go    which rows a request asks for
//	log.go      log lines, and the expiry of rows
//	bans.go     the log line for the start of a ban
//	spread.go   the denials that do not come from a few flooding clients
//	metrics.go  the counts by limit and reason
package denials

import (
	"hash/maphash"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
)

const (
	maxRows    = 10_000
	candidates = 32 // the most rows that one eviction compares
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

// Table counts the denials of one node, in a hash table of at most maxRows rows. It is safe for
// concurrent use.
type Table struct {
	seed    maphash.Seed
	nowMS   atomic.Int64 // see SetTime
	dropped atomic.Uint64
	spread  [causes]atomic.Uint64 // see countSpread
	lostMS  atomic.Int64          // the time of the latest dropped denial
	chains  [1 << 14]atomic.Pointer[row]

	logs        atomic.Bool // see Service.SetLogging
	bans        chan startedBan
	omittedBans atomic.Int64 // found no room in bans

	mu     sync.Mutex // guards the fields below, and changes of chains
	all    []*row
	totals map[series]*atomic.Uint64
}

// rowID identifies a row. It includes shadow, so that counting restarts when a limit leaves shadow
// mode.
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

	next  atomic.Pointer[row] // in its chain; a removed row keeps it, for readers that have reached the row
	index int                 // in Table.all

	count  atomic.Uint64
	lastMS atomic.Int64
	cost   atomic.Int64
	locked atomic.Bool
	sample sample

	logged  logged
	counted atomic.Uint64 // the part of count that takeUncounted has returned
	heat    float64       // recent denials; only countSpread uses it
}

// NewTable returns an empty table.
func NewTable(now time.Time) *Table {
	t := &Table{seed: maphash.MakeSeed(), totals: map[series]*atomic.Uint64{}, bans: make(chan startedBan, maxQueuedBans)}
	t.SetTime(now)
	return t
}

// SetTime sets the timestamp for subsequent denials. Record does not read the clock, because that
// would cost as much as the decision itself.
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

func (t *Table) chainOf(hash uint64) *atomic.Pointer[row] {
	return &t.chains[hash%uint64(len(t.chains))]
}

func (t *Table) find(d *Denial, hash uint64) *row {
	for r := t.chainOf(hash).Load(); r != nil; r = r.next.Load() {
		if r.hash != hash {
			continue
		}
		if r.rowID == (rowID{d.Limit.Name, d.Key, d.Reason, d.Shadow}) && r.of.Key == d.Limit.Key {
			return r
		}
	}
	return nil
}

// add creates the row for a denial. If the table is full, it evicts another.
func (t *Table) add(d *Denial, hash uint64) *row {
	t.mu.Lock()
	defer t.mu.Unlock()
	if r := t.find(d, hash); r != nil {
		return r
	}
	id := rowID{d.Limit.Name, strings.Clone(d.Key), d.Reason, d.Shadow}
	r := &row{rowID: id, of: d.Limit, hash: hash, firstMS: t.nowMS.Load(), total: t.totalOf(series{id.limit, id.reason, id.shadow})}
	r.lastMS.Store(r.firstMS)
	if len(t.all) == maxRows {
		evicted := t.weakRow()
		t.dropped.Add(evicted.count.Load())
		c, news := evicted.takeUncounted()
		t.spread[c].Add(news)
		t.lostMS.Store(max(t.lostMS.Load(), evicted.lastMS.Load()))
		t.unlink(evicted)
	}
	r.index = len(t.all)
	t.all = append(t.all, r)
	chain := t.chainOf(hash)
	r.next.Store(chain.Load())
	chain.Store(r)
	return r
}

// weakRow returns the row with the lowest count in a random sample, so that a flood of new keys
// mostly evicts other new keys. Caller holds mu.
func (t *Table) weakRow() (weakest *row) {
	for range candidates {
		r := t.all[rand.IntN(len(t.all))]
		if weakest == nil || r.count.Load() < weakest.count.Load() {
			weakest = r
		}
		if weakest.count.Load() <= 1 {
			break
		}
	}
	return weakest
}

// rows returns an iterator over the rows that the table has now.
func (t *Table) rows() iter.Seq[*row] {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Values(slices.Clone(t.all))
}

func (t *Table) remove(r *row) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unlink(r)
}

// unlink removes a row, unless it was already evicted. Caller holds mu.
func (t *Table) unlink(r *row) {
	for link := t.chainOf(r.hash); link.Load() != nil; link = &link.Load().next {
		if link.CompareAndSwap(r, r.next.Load()) {
			last := len(t.all) - 1
			t.all[r.index] = t.all[last]
			t.all[r.index].index = r.index
			t.all = slices.Delete(t.all, last, last+1)
			return
		}
	}
}

func (r *row) read() api.Denial {
	return api.Denial{
		Limit: r.limit, Key: r.key, Reason: r.reason, Shadow: r.shadow, Locked: r.locked.Load(), Count: r.count.Load(), Cost: r.cost.Load(),
		FirstAt: time.UnixMilli(r.firstMS).UTC(), LastAt: time.UnixMilli(r.lastMS.Load()).UTC(),
	}
}
