package rating

import (
	"cmp"
	"slices"

	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

const maxLookup = 100

// LookRatings returns the ratings of up to 100 subjects in their order, and a rater's vote on each: 1, -1, or 0 for none. The rater may be empty.
func (r *Ratings) LookRatings(subjects []string, rater string) (all []Rating, votes []int, err error) {
	if len(subjects) > maxLookup {
		return nil, nil, api.Refuse("too many subjects (%d); read at most %d in one request", len(subjects), maxLookup)
	}
	takes := decision.Service{Limiter: r.Takes}
	l := takes.Limit(&decision.Request{Name: r.RatingsLimit()})
	for _, name := range subjects {
		b := Ballot{Subject: name, Rater: rater, Vote: 1}
		if err := b.Check(); err != nil {
			return nil, nil, err
		}
		rating, vote := r.lookWithVote(name, b.registers(l))
		all = append(all, rating)
		votes = append(votes, vote)
	}
	return all, votes, nil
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
	votes := sub.page(register).Votes()
	i := slices.IndexFunc(votes, func(v ratings.Vote) bool { return v.Rater == register })
	if i < 0 {
		return 0
	}
	return votes[i].Value()
}
