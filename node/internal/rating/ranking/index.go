// Package ranking orders the subjects of the Rating API by their votes, and reads that order in pages.
package ranking

import (
	"slices"
	"strings"

	"github.com/google/btree"

	"github.com/openclaw/edge/crdt/ratings"
)

const (
	degree    = 32
	usualPage = 100

	// sortedPerSeek is about how many entries can be found by name and sorted in the time of one
	// seek in the ranking.
	sortedPerSeek = 8
)

// lastName sorts after every subject.
var lastName = strings.Repeat("\xff", ratings.MaxSubject+1)

// Index holds the entries that have votes. Several calls of Page may run at once, but not during Set.
type Index struct {
	byRank   *btree.BTreeG[ranked]
	byName   *btree.BTreeG[named]
	dislikes tallies
}

// New returns an empty Index.
func New() *Index {
	return &Index{byRank: btree.NewG(degree, ranked.less), byName: btree.NewG(degree, named.less), dislikes: newTallies()}
}

// Set changes the totals of an entry, which start at zero.
func (x *Index) Set(e *Entry, up, down int64) {
	if up == e.Up && down == e.Down {
		return
	}
	if e.hasVotes() {
		x.byRank.Delete(rankedOf(e))
		x.dislikes.remove(e)
	} else {
		x.byName.ReplaceOrInsert(namedOf(e))
	}
	e.setTotals(up, down)
	if e.hasVotes() {
		x.byRank.ReplaceOrInsert(rankedOf(e))
		x.dislikes.add(e)
	} else {
		x.byName.Delete(namedOf(e))
	}
}

// ReadByName fills a buffer with the first entries whose names sort after the given one, and
// returns their number.
func (x *Index) ReadByName(buffer []Entry, after string) (n int) {
	x.byName.AscendGreaterOrEqual(namedOf(&Entry{Subject: after + "\x00"}), func(e named) bool {
		buffer[n] = *e.Entry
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
	page = make([]*Entry, 0, min(q.Count, usualPage)+1)
	if q.Order == Disliked {
		page = x.findDisliked(&q, page)
	} else {
		page = x.find(&q, page)
	}
	return page[:min(len(page), q.Count)], len(page) > q.Count
}

// find returns at least a page and the entry after it, if they exist. It walks the ranking, where
// tied entries are sorted by name, so it skips those without the prefix in at most two seeks a tie.
// That is slow for a prefix that is rare or ranks far down. So whenever the effort has doubled,
// find sorts the entries with the prefix instead, if that costs no more.
func (x *Index) find(q *Query, page []*Entry) []*Entry {
	first, walk := x.byRank.Min, x.byRank.AscendGreaterOrEqual
	prefixStart, tieEnd := q.Prefix, lastName
	if q.Order == Worst {
		first, walk = x.byRank.Max, x.byRank.DescendLessOrEqual
		prefixStart, tieEnd = q.Prefix+lastName, ""
	}
	next := q.After
	if next == nil {
		best, _ := first()
		next = best.Entry
	}
	visit := func(r ranked) bool {
		e := r.Entry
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
		walk(rankedOf(from), visit)
	}
	return page
}

// sortPrefix returns all unread entries of a query in order, unless more than limit entries have
// its prefix.
func (x *Index) sortPrefix(q *Query, limit int) (all []*Entry, ok bool) {
	x.byName.AscendRange(namedOf(&Entry{Subject: q.Prefix}), namedOf(&Entry{Subject: q.Prefix + lastName}), func(e named) bool {
		all = append(all, e.Entry)
		return len(all) <= limit
	})
	if len(all) > limit {
		return nil, false
	}
	all = slices.DeleteFunc(all, func(e *Entry) bool { return !q.isUnread(e) })
	slices.SortFunc(all, q.compare)
	return all, true
}
