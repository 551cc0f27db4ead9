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

	// maxSorted is the most subjects with a prefix that Page finds by name and sorts. Searching the ranking for so few could visit all of it.
	maxSorted = 1000
)

// lastName sorts after every subject.
var lastName = strings.Repeat("\xff", ratings.MaxSubject+1)

// Index holds the entries that have votes. Several calls of Page may run at once, but not during Set.
type Index struct {
	byRank, byName *btree.BTreeG[*Entry]
}

// New returns an empty Index.
func New() *Index {
	return &Index{
		byRank: btree.NewG(degree, func(a, b *Entry) bool { return bestFirst(a, b) < 0 }),
		byName: btree.NewG(degree, func(a, b *Entry) bool { return a.Subject < b.Subject }),
	}
}

// Set changes the totals of an entry, which start at zero.
func (x *Index) Set(e *Entry, up, down int64) {
	if e.hasVotes() {
		x.byRank.Delete(e)
	} else {
		x.byName.ReplaceOrInsert(e)
	}
	e.Up, e.Down = up, down
	e.Wilson = wilsonLower(up, down)
	if e.hasVotes() {
		x.byRank.ReplaceOrInsert(e)
	} else {
		x.byName.Delete(e)
	}
}

// Query selects a page.
type Query struct {
	Count  int
	Prefix string
	Worst  bool   // reverses the order
	After  *Entry // the end of the previous page, which need not exist any more; nil: the first page
}

func (q *Query) compare(a, b *Entry) int {
	if q.Worst {
		return bestFirst(b, a)
	}
	return bestFirst(a, b)
}

func (q *Query) isUnread(e *Entry) bool { return q.After == nil || q.compare(q.After, e) < 0 }

// Page returns up to q.Count entries, and whether more follow. Its cost does not depend on the number of earlier pages.
func (x *Index) Page(q Query) (page []*Entry, more bool) {
	q.Count = max(0, q.Count)
	page, areAll := x.withPrefix(q.Prefix)
	if areAll {
		page = slices.DeleteFunc(page, func(e *Entry) bool { return !q.isUnread(e) })
		slices.SortFunc(page, q.compare)
	} else {
		page = x.search(&q)
	}
	return page[:min(len(page), q.Count)], len(page) > q.Count
}

// withPrefix returns the entries with a prefix, unless it is empty or they are more than maxSorted.
func (x *Index) withPrefix(prefix string) (found []*Entry, areAll bool) {
	if prefix == "" {
		return nil, false
	}
	x.byName.AscendRange(&Entry{Subject: prefix}, &Entry{Subject: prefix + lastName}, func(e *Entry) bool {
		found = append(found, e)
		return len(found) <= maxSorted
	})
	return found, len(found) <= maxSorted
}

// search returns a page and the entry after it. Tied entries are sorted by name, so it skips those without the prefix in at most two seeks a tie.
func (x *Index) search(q *Query) (page []*Entry) {
	first, walk := x.byRank.Min, x.byRank.AscendGreaterOrEqual
	prefixStart, tieEnd := q.Prefix, lastName
	if q.Worst {
		first, walk = x.byRank.Max, x.byRank.DescendLessOrEqual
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
	for next != nil {
		from := next
		next = nil
		walk(from, visit)
	}
	return page
}
