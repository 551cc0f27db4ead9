package private

import (
	"iter"

	"github.com/openclaw/edge/node/internal/rating/ratingcsv"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// RatingsOf returns the operations of a *rating.Ratings that only operators use.
var RatingsOf func(ratings any) Ratings

// Ratings has the operations on all subjects. Votes go on while they run.
type Ratings interface {
	// VotesOf yields the subjects whose names sort after the given one, in that order, if the rater
	// has a vote on them, and that vote.
	VotesOf(rater, after string) iter.Seq2[string, int]
	// Withdraw withdraws all votes of a rater, and returns their number.
	Withdraw(rater string) int
	// Totals yields the subjects that have votes, by name.
	Totals() iter.Seq[ratingcsv.Subject]
	// Import checks a whole file, and then merges it. After an error, nothing has changed.
	Import(file *ratingcsv.File, options ImportOptions) (Imported, error)
	// RestoreNeeds returns a function that estimates what each batch of one backup needs.
	RestoreNeeds() func(batch []byte) memory.Need
}

// ImportOptions are the options of Ratings.Import.
type ImportOptions struct {
	ratingcsv.Options
	DryRun   bool // only check the file
	Add      bool // accept totals for subjects that have other votes
	LastWins bool // accept opposite votes of a rater on a subject, and keep the last
}

// Imported says what has become of the rows of a file. The others were already imported.
type Imported struct {
	Changed    int
	Superseded int // the rater has voted or withdrawn in the cluster
	Warnings   []string
}
