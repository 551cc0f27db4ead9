package rating

import (
	"cmp"

	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/api"
)

// MaxLookup is how many subjects LookRatings accepts.
const MaxLookup = 100

// LookRating returns the rating of a subject, which is empty if nobody has rated it.
func (r *Ratings) LookRating(name string) Rating {
	r.pages.RLock()
	defer r.pages.RUnlock()
	if sub := r.subjects[name]; sub != nil {
		return sub.rating()
	}
	return Rating{Subject: name}
}

// LookRatings puts the ratings of up to MaxLookup subjects into all, in their order. Unless the
// rater is empty, it puts the rater's vote on each into votes: 1, -1, or 0 for none.
func (r *Ratings) LookRatings(subjects []string, rater string, all *[MaxLookup]Rating, votes *[MaxLookup]int) error {
	if len(subjects) > MaxLookup {
		return api.Refuse("too many subjects (%d); read at most %d in one request", len(subjects), MaxLookup)
	}
	for _, name := range subjects {
		b := Ballot{Subject: name, Rater: rater, Vote: 1}
		if err := b.Check(); err != nil {
			return err
		}
	}
	if rater == "" {
		r.lookUpAll(subjects, all[:])
		return nil
	}
	l := r.votingLimit()
	for i, name := range subjects {
		b := Ballot{Subject: name, Rater: rater}
		all[i], votes[i] = r.lookWithVote(name, b.registers(l))
	}
	return nil
}

// lookUpAll finds all subjects before it reads any, so that their cache misses overlap.
func (r *Ratings) lookUpAll(names []string, all []Rating) {
	var found [MaxLookup]*subject
	r.pages.RLock()
	defer r.pages.RUnlock()
	for i, name := range names {
		found[i] = r.subjects[name]
	}
	for i, name := range names {
		all[i] = Rating{Subject: name}
		if sub := found[i]; sub != nil {
			all[i] = sub.rating()
		}
	}
}

// lookWithVote reads both under one lock, so that the totals include the vote.
func (r *Ratings) lookWithVote(name string, at registers) (Rating, int) {
	r.pages.RLock()
	defer r.pages.RUnlock()
	sub := r.subjects[name]
	if sub == nil {
		return Rating{Subject: name}, 0
	}
	return sub.rating(), cmp.Or(sub.voteIn(at.normal), sub.voteIn(at.spelled))
}

func (sub *subject) voteIn(register uint64) int {
	if vote, ok := sub.find(register); ok {
		return vote.Value()
	}
	return 0
}

func (sub *subject) find(register uint64) (ratings.Vote, bool) {
	return sub.page(register).Get(register)
}

// stored returns a rater's vote, which may be withdrawn.
func (sub *subject) stored(at registers) (ratings.Vote, bool) {
	if vote, ok := sub.find(at.normal); ok {
		return vote, true
	}
	return sub.find(at.spelled)
}
