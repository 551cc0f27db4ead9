// Package ranking orders the subjects of the Rating API by their votes, and reads that order in pages.
package ranking

import (
	"slices"
	"strings"

	"github.com/google/btree"

	"github.com/openclaw/edge/crdt/ratings"
)

const (
	degree = 32

	// sortedPerSeek is about how many entries can be found by name and sorted in the time of one
	// seek in the ranking.
	sortedPerSeek = 8
)

// lastName sorts after every subject.
var lastName = strings.Repeat("\xff", ratings.MaxSubject+1)

// Index holds the entries that have votes. Several calls of Page may run at once, but not during Set.
type Index struct {
	byRank, byDislike, byName *btree.BTreeG[*Entry]
}

// New returns an empty Index.
func New() *Index {
	return &Index{
		byRank:    btree.NewG(degree, func(a, b *Entry) bool { return bestFirst(a, b) < 0 }),
		byDislike: btree.NewG(degree, func(a, b *Entry) bool { return dislikedFirst(a, b) < 0 }),
		byName:    btree.NewG(degree, func(a, b *Entry) bool { return a.Subject < b.Subject }),
	}
}

// Set changes the totals of an entry, which start at zero.
func (x *Index) Set(e *Entry, up, down int64) {
	if up == e.Up && down == e.Down {
		return
	}
	if e.hasVotes() {
		x.byRank.Delete(e)
		x.byDislike.Delete(e)
	} else {
		x.byName.ReplaceOrInsert(e)
	}
	e.setTotals(up, down)
	if e.hasVotes() {
		x.byRank.ReplaceOrInsert(e)
		x.byDislike.ReplaceOrInsert(e)
	} else {
		x.byName.Delete(e)
	}
}

// ReadByName fills a buffer with the first entries whose names sort after the given one, and
// returns their number.
func (x *Index) ReadByName(buffer []Entry, after string) (n int) {
	x.byName.AscendGreaterOrEqual(&Entry{Subject: after + "\x00"}, func(e *Entry) bool {
		buffer[n] = *e
		n++
		return n < len(buffer)
	})
	return n
}

// Order is the order of a ranking.
type Order int

// The orders.
const (
	Best     Order = iota
	Worst          // the reverse of Best
	Disliked       // see dislikedFirst
)

// Query selects a page.
type Query struct {
	Count  int
	Prefix string
	Order  Order
	After  *Entry // the end of the previous page, which need not exist any more; nil: the first page
}

func (q *Query) compare(a, b *Entry) int {
	switch q.Order {
	case Worst:
		return bestFirst(b, a)
	case Disliked:
		return dislikedFirst(a, b)
	default:
		return bestFirst(a, b)
	}
}

func (q *Query) isUnread(e *Entry) bool { return q.After == nil || q.compare(q.After, e) < 0 }

// Page returns up to q.Count entries, and whether more follow. Its cost does not depend on the
// number of earlier pages.
func (x *Index) Page(q Query) (page []*Entry, more bool) {
	q.Count = max(0, q.Count)
	page = x.find(&q)
	return page[:min(len(page), q.Count)], len(page) > q.Count
}

// find returns at least a page and the entry after it, if they exist. It walks the ranking, where
// tied entries are sorted by name, so it skips those without the prefix in at most two seeks a tie.
// That is slow for a prefix that is rare or ranks far down. So whenever the effort has doubled,
// find sorts the entries with the prefix instead, if that costs no more.
func (x *Index) find(q *Query) (page []*Entry) {
	tree := x.byRank
	if q.Order == Disliked {
		tree = x.byDislike
	}
	first, walk := tree.Min, tree.AscendGreaterOrEqual
	prefixStart, tieEnd := q.Prefix, lastName
	if q.Order == Worst {
		first, walk = tree.Max, tree.DescendLessOrEqual
		prefixStart, tieEnd = q.Prefix+lastName, ""
	}
	next := q.After
	if next == nil {
		next, _ = first()
	}
	visit := func(e *Entry) bool {
		if !strings.HasPrefix(e.Subject, q.Prefix) {
			next = new(*e)
			next.Subject = prefixStart
			if q.compare(next, e) < 0 {
				next.Subject = tieEnd
			}
			return false
		}
		if q.isUnread(e) {
			page = append(page, e)
		}
		return len(page) <= q.Count
	}
	for seeks, checkAt := 0, 2; next != nil; seeks++ {
		if seeks == checkAt {
			if all, ok := x.sortPrefix(q, seeks*sortedPerSeek); ok {
				return all
			}
			checkAt *= 2
		}
		from := next
		next = nil
		walk(from, visit)
	}
	return page
}

// sortPrefix returns all unread entries of a query in order, unless more than limit entries have
// its prefix.
func (x *Index) sortPrefix(q *Query, limit int) (all []*Entry, ok bool) {
	x.byName.AscendRange(&Entry{Subject: q.Prefix}, &Entry{Subject: q.Prefix + lastName}, func(e *Entry) bool {
		all = append(all, e)
		return len(all) <= limit
	})
	if len(all) > limit {
		return nil, false
	}
	all = slices.DeleteFunc(all, func(e *Entry) bool { return !q.isUnread(e) })
	slices.SortFunc(all, q.compare)
	return all, true
}
