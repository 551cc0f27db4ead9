package rating

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/api"
)

// An operator removes subjects for good: their votes are gone, and they take no more.
//
// A removed subject holds one vote, withdrawn, of a rater that nobody is. It counts for nothing. It reaches
// every node and store as other votes do, and each then drops the subject's other votes. (Why not forget the
// subject? The next node or store that has not heard of it would bring its votes back.)
const remover = ^uint64(0)

// isRemoved needs the lock.
func (sub *subject) isRemoved() bool {
	if sub == nil || sub.up+sub.down > 0 { // a removed subject has no votes
		return false
	}
	return sub.page(remover).Has(remover)
}

func removedBy(e *ratings.Rating) (ratings.Vote, bool) {
	votes := e.Votes()
	if n := len(votes); n > 0 && votes[n-1].Rater == remover { // the highest
		return votes[n-1], true
	}
	return ratings.Vote{}, false
}

// clear drops all votes of a subject that is to be removed. Caller holds the lock.
func (r *Ratings) clear(sub *subject) {
	for _, p := range append([]*votePage{&sub.votePage}, sub.more...) {
		r.change(p, func() bool { p.Rating = ratings.Rating{}; return true })
	}
	r.cleared |= 1 << sub.segment
	r.removed++
}

var errRemoved = &api.Refusal{Status: http.StatusGone, Detail: "this subject was removed by an operator and no longer accepts votes"}

// RemoveRatings removes the subject of that name, or with prefix all whose names begin so, and tells how many
// there were.
func (r *Ratings) RemoveRatings(name string, prefix bool) (removed int, err error) {
	r.Takes.StartGate().Use()
	stamp := crdt.StampAt(r.Wall())
	for _, sub := range r.matching(name, prefix) {
		r.pages.Lock() // for each anew: votes go on between
		switch {
		case sub.isRemoved():
		case r.removed >= r.bounds.subjects:
			err = &api.Refusal{Status: http.StatusInsufficientStorage, Detail: fmt.Sprintf("the maximum of %d removed subjects has been reached; to store more, run a second cluster", r.bounds.subjects)}
		default:
			r.clear(sub)
			p := sub.page(remover)
			r.change(p, func() bool { return p.Vote(remover, 0, stamp) })
			r.touch(p)
			removed++
		}
		r.pages.Unlock()
		if err != nil {
			return removed, err
		}
	}
	return removed, nil
}

// matching returns the subject of that name, or with prefix all whose names begin so. The ranking
// cannot find them, because it lacks the subjects whose votes are all withdrawn.
func (r *Ratings) matching(name string, prefix bool) (found []*subject) {
	if prefix {
		r.pages.Walk(func(_ uint32, p *votePage) {
			if sub := p.of; p == &sub.votePage && strings.HasPrefix(sub.entry.Subject, name) {
				found = append(found, sub)
			}
		})
		return found
	}
	r.pages.RLock()
	defer r.pages.RUnlock()
	if sub := r.subjects[name]; sub != nil {
		return []*subject{sub}
	}
	return nil
}
