package rating

import (
	"iter"

	"github.com/openclaw/edge/node/internal/rating/ranking"
	"github.com/openclaw/edge/node/internal/rating/ratingcsv"
)

// This file has the operations on all subjects, which only operators use. Votes go on while they run.

// underOneLock is how many subjects or votes a long operation handles before it lets requests in.
const underOneLock = 256

// byName yields the subjects that have votes and sort after a name. It holds no lock while it yields.
func (r *Ratings) byName(after string) iter.Seq[ranking.Entry] {
	return func(yield func(ranking.Entry) bool) {
		r.rankNow()
		buffer := make([]ranking.Entry, underOneLock)
		for n := len(buffer); n == len(buffer); {
			r.pages.RLock()
			n = r.ranking.ReadByName(buffer, after)
			r.pages.RUnlock()
			for _, e := range buffer[:n] {
				if !yield(e) {
					return
				}
				after = e.Subject
			}
		}
	}
}

// Totals yields the subjects that have votes, by name.
func (r *Ratings) Totals() iter.Seq[ratingcsv.Subject] {
	return func(yield func(ratingcsv.Subject) bool) {
		for e := range r.byName("") {
			if !yield(ratingcsv.Subject{Name: e.Subject, Up: e.Up, Down: e.Down}) {
				return
			}
		}
	}
}

// VotesOf yields the subjects whose names sort after the given one, in that order, if the rater
// has a vote on them, and that vote.
//
// It tries every subject, because votes are stored under a hash of both subject and rater.
func (r *Ratings) VotesOf(rater, after string) iter.Seq2[string, int] {
	l := r.votingLimit()
	return func(yield func(string, int) bool) {
		for e := range r.byName(after) {
			b := Ballot{Subject: e.Subject, Rater: rater}
			if _, vote := r.lookWithVote(e.Subject, b.registers(l)); vote != 0 && !yield(e.Subject, vote) {
				return
			}
		}
	}
}

// Withdraw withdraws all votes of a rater, and returns their number.
func (r *Ratings) Withdraw(rater string) (withdrawn int) {
	l := r.votingLimit()
	for name := range r.VotesOf(rater, "") {
		b := Ballot{Subject: name, Rater: rater}
		at := b.registers(l)
		held, _ := r.look(&b, at)
		out, err := r.record(&b, at, held.stampAfter(r.Wall()))
		if err == nil && out.Changed { // it fails only if the subject has just been removed
			withdrawn++
		}
	}
	return withdrawn
}
