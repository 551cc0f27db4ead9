// Package hotkeys ranks buckets for operators: the most used ones, the empty ones, those in debt,
// and those that are locked out.
package hotkeys

import (
	"slices"
	"sort"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// Key describes one bucket in a Top. Its Key field is the key as stored, so it is a hash if the
// limit hashes API keys. An empty Key stands for an overflow bucket, which is shared by the keys
// for which there was no memory.
type Key struct {
	Limit *limit.Limit
	Key   string
	Level crdt.Milli
	Taken crdt.Milli // consumed per second, across the whole cluster
	Debt  crdt.Milli

	LockedFor time.Duration // only in Top.Lockouts
}

// List keeps the highest-ranked keys that were offered to it, in rank order. The constant Most
// bounds their number. Offering a key does not allocate, because it happens under a shard's lock.
type List struct {
	rows   []Key
	better func(a, b *Key) bool
}

// Most bounds each list of GET /v1/top.
const Most = 100

func newList(better func(a, b *Key) bool) List {
	return List{make([]Key, 0, Most), better}
}

func (t *List) offer(k *Key) {
	if len(t.rows) == Most {
		if !t.better(k, &t.rows[Most-1]) {
			return
		}
		t.rows = t.rows[:Most-1]
	}
	i := sort.Search(len(t.rows), func(i int) bool { return t.better(k, &t.rows[i]) })
	t.rows = slices.Insert(t.rows, i, *k)
}

// First returns up to n of the highest-ranked keys.
func (t *List) First(n int) []Key { return t.rows[:min(n, len(t.rows))] }

// Top ranks the most used buckets, the empty ones, those in debt and the locked-out keys, and
// counts them.
type Top struct {
	Window              time.Duration // period over which consumption was measured
	Live, Dry, Indebted int           // numbers of buckets that are not full, empty, and in debt
	Hot, Empty, Debts   List

	Locked   int  // keys that are locked out
	Lockouts List // the longest first

	row Key // scratch space for the key being ranked; a local variable would be allocated for each bucket
}

// New returns an empty Top for consumption that was measured over window.
func New(window time.Duration) *Top {
	return &Top{Window: max(window, time.Millisecond), Hot: newList(hotter), Empty: newList(drier), Debts: newList(deeper), Lockouts: newList(longer)}
}

// Add is Rank for a bucket of which only the level is known.
func (t *Top) Add(l *limit.Limit, key string, level crdt.Milli, taken int64) {
	t.Rank(l, key, limit.Balance{Level: level, Used: max(0, l.Effective()-level), Debt: max(0, -level)}, taken)
}

// Rank ranks one bucket. The parameter taken is its consumption during t.Window, in millitokens.
func (t *Top) Rank(l *limit.Limit, key string, b limit.Balance, taken int64) {
	if limit.IsOverflow(key) {
		key = ""
	}
	k := &t.row
	*k = Key{Limit: l, Key: key, Level: b.Level, Debt: b.Debt, Taken: crdt.Milli(float64(taken) / t.Window.Seconds())}
	if k.Taken > 0 {
		t.Hot.offer(k)
	}
	if b.IsLive() {
		t.Live++
	}
	if b.IsEmpty() {
		t.Dry++
		t.Empty.offer(k)
	}
	if b.Debt > 0 {
		t.Indebted++
		t.Debts.offer(k)
	}
}

// AddLocked ranks a key that is locked out.
func (t *Top) AddLocked(l *limit.Limit, key string, left time.Duration) {
	t.Locked++
	t.row = Key{Limit: l, Key: key, LockedFor: left}
	t.Lockouts.offer(&t.row)
}

func longer(a, b *Key) bool {
	return a.LockedFor > b.LockedFor || a.LockedFor == b.LockedFor && named(a, b)
}

func hotter(a, b *Key) bool { return a.Taken > b.Taken || a.Taken == b.Taken && named(a, b) }

// drier orders empty buckets: those that are still being used come first, then those deepest in debt.
func drier(a, b *Key) bool {
	return a.Taken > b.Taken || a.Taken == b.Taken && deeper(a, b)
}

func deeper(a, b *Key) bool {
	return a.Debt > b.Debt || a.Debt == b.Debt && named(a, b)
}

func named(a, b *Key) bool {
	return a.Limit.Name < b.Limit.Name || a.Limit.Name == b.Limit.Name && a.Key < b.Key
}
