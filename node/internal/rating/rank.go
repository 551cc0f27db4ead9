package rating

import (
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/rating/ranking"
)

// RankingQuery selects a page of a ranking.
type RankingQuery struct {
	Top    int    // the most subjects on the page
	Prefix string // of their names
	Worst  bool   // reverses the order
	After  string // the cursor of the previous page, from any node; "": the first page

	Disliked bool // ranks by the Wilson bound of the down votes, and takes precedence over Worst
}

// Ranking returns a page in the order of TopRatings, and a cursor if more subjects follow. A subject whose votes change between two pages can be
// missed or repeated; all others appear once.
func (r *Ratings) Ranking(query RankingQuery) (page []Rating, next string, err error) {
	q := ranking.Query{Count: query.Top, Prefix: query.Prefix}
	switch {
	case query.Disliked:
		q.Order = ranking.Disliked
	case query.Worst:
		q.Order = ranking.Worst
	}
	if query.After != "" && !q.Resume(query.After) {
		return nil, "", api.Refuse("invalid cursor in after; pass the value of next from the previous page, with the same order and prefix")
	}
	r.rankNow()
	r.pages.RLock()
	defer r.pages.RUnlock()
	entries, more := r.ranking.Page(q)
	page = make([]Rating, len(entries))
	for i, e := range entries {
		page[i] = Rating{e.Subject, e.Up, e.Down, e.Wilson}
	}
	if more && len(entries) > 0 {
		next = q.Cursor(entries[len(entries)-1])
	}
	return page, next, nil
}

// TopRatings is the best k of the subjects whose names begin with prefix: by Wilson's lower
// bound, then by score, then by name. Subjects without a vote are not among them.
func (r *Ratings) TopRatings(k int, prefix string) []Rating {
	page, _, _ := r.Ranking(RankingQuery{Top: k, Prefix: prefix}) // only a cursor can be invalid
	return page
}

// Ranking a subject costs more than the rest of a vote. So changed subjects are ranked together,
// while the trees are in the CPU's cache, and each once for all its votes. A reader of the ranking
// first calls rankNow, and so sees every vote that was confirmed.

// maxUnranked bounds the time for which a vote or a reader holds the lock, to about a millisecond.
const maxUnranked = 1024

// rankLater notes that the totals of a subject have changed. Caller holds the lock.
func (r *Ratings) rankLater(sub *subject) {
	if sub.isUnranked {
		return
	}
	if len(r.unranked) == maxUnranked {
		r.rank()
	}
	sub.isUnranked = true
	r.unranked = append(r.unranked, sub)
}

func (r *Ratings) rankNow() {
	r.pages.RLock()
	isCurrent := len(r.unranked) == 0
	r.pages.RUnlock()
	if isCurrent {
		return
	}
	r.pages.Lock()
	defer r.pages.Unlock()
	r.rank()
}

func (r *Ratings) rank() {
	for _, sub := range r.unranked {
		r.ranking.Set(&sub.entry, sub.up, sub.down)
		sub.isUnranked = false
	}
	r.unranked = r.unranked[:0]
}
