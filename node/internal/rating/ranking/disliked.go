package ranking

import (
	"math"
	"slices"
	"strings"

	"github.com/google/btree"
)

// tallies holds the distinct totals of the entries, in the order of dislikedFirst. Index.byRank has
// the entries with the same totals side by side, so they need no second tree, which would double
// the cost of a vote.
type tallies struct {
	order   *btree.BTreeG[tally]
	entries map[[2]int64]int // how many have these up and down votes
}

type tally struct {
	wilsonDown float64
	score, up  int64
}

func tallyOf(e *Entry) tally { return tally{e.wilsonDown, e.Up - e.Down, e.Up} }

// ties reports whether only names order the entries of two tallies. Bounds are rounded, so this can
// happen with different totals.
func (a tally) ties(b tally) bool { return a.wilsonDown == b.wilsonDown && a.score == b.score }

func (a tally) less(b tally) bool {
	if a.wilsonDown != b.wilsonDown {
		return a.wilsonDown > b.wilsonDown
	}
	if a.score != b.score {
		return a.score < b.score
	}
	return a.up < b.up
}

func newTallies() tallies { return tallies{btree.NewG(degree, tally.less), map[[2]int64]int{}} }

func (t *tallies) add(e *Entry) {
	totals := [2]int64{e.Up, e.Down}
	t.entries[totals]++
	if t.entries[totals] == 1 {
		t.order.ReplaceOrInsert(tallyOf(e))
	}
}

func (t *tallies) remove(e *Entry) {
	totals := [2]int64{e.Up, e.Down}
	t.entries[totals]--
	if t.entries[totals] == 0 {
		delete(t.entries, totals)
		t.order.Delete(tallyOf(e))
	}
}

// findDisliked is like Index.find, with one seek for each tally.
func (x *Index) findDisliked(q *Query, page []*Entry) []*Entry {
	start := tally{wilsonDown: math.Inf(1)}
	if q.After != nil {
		start = tallyOf(q.After)
		start.up = 0 // the first of its tie
	}
	from, previous := new(Entry), start
	misses, checkAt := 0, 2
	x.dislikes.order.AscendGreaterOrEqual(start, func(t tally) bool {
		if len(page) > q.Count && !t.ties(previous) {
			return false
		}
		previous = t
		from.setTotals(t.up, t.up-t.score)
		from.Subject = q.Prefix
		if t.ties(start) {
			from.Subject = max(q.Prefix, q.After.Subject)
		}
		before := len(page)
		if page = x.appendWithTotals(page, q, from); len(page) == before {
			misses++
		}
		if misses < checkAt {
			return true
		}
		checkAt *= 2
		all, isSorted := x.sortPrefix(q, misses*sortedPerSeek)
		if isSorted {
			page = all
		}
		return !isSorted
	})
	slices.SortFunc(page, dislikedFirst)
	return page
}

// appendWithTotals appends up to q.Count+1 unread entries that have the totals of from, beginning
// at its name.
func (x *Index) appendWithTotals(page []*Entry, q *Query, from *Entry) []*Entry {
	before := len(page)
	x.byRank.AscendGreaterOrEqual(rankedOf(from), func(e ranked) bool {
		isTied := e.Wilson == from.Wilson && e.Up-e.Down == from.Up-from.Down
		if !isTied || !strings.HasPrefix(e.Subject, q.Prefix) {
			return false
		}
		if e.Up == from.Up && q.isUnread(e.Entry) {
			page = append(page, e.Entry)
		}
		return len(page)-before <= q.Count
	})
	return page
}
