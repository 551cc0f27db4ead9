package rating

import (
	"fmt"
	"net/http"
	"time"
	"unicode/utf8"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/rating/ranking"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Ballot is one request to rate.
type Ballot struct {
	Subject string
	Vote    int    // 1 or -1; 0 withdraws a vote
	Rater   string // who votes; "": nobody says
	Once    string // without a rater: the request's idempotency key; "": every request counts

	Keys  map[string]string // keys of the voting limits, by the names that the config gives them
	Payer string            // stands in for the keys that the vote lacks; "": the rater

	Time time.Time // when the vote was cast; zero: now, and after every vote that the node has
}

// Rating is what is said about a subject.
type Rating struct {
	Subject  string
	Up, Down int64
	Wilson   float64 // the lower bound of the 95% Wilson score interval for the share of up votes
}

// Rated is the answer to a ballot. Nothing was recorded if the take was not allowed.
type Rated struct {
	Take    limiter.Decision // of the tightest limit
	Rating  Rating
	Vote    int  // the rater's vote, which is not the ballot's if a later one exists
	Changed bool // false: the same vote or a later one had been counted before

	// UsableTime is set if the ballot did not count because of its Time, which is out of range or
	// before that of the rater's stored vote. With this time it would count.
	UsableTime time.Time
}

// Sender is the request that has brought a ballot over the network.
type Sender interface {
	// KeyPart returns the request's value for a part of a key, or "" if it has none.
	KeyPart(*key.Part) (string, error)
	// HasGone reports whether the sender has stopped waiting for the response.
	HasGone() bool
}

// Call holds the working memory of one vote. It may be reused, which saves its allocations.
type Call struct {
	Ballot
	Sender Sender          // nil for a Go call
	Result decision.Result // of the voting limits; Cast sets it

	req    decision.Request
	named  decision.Args // Ballot.Keys
	isPaid bool
}

// maxRater is the longest rater or idempotency key, in bytes: as a bucket's key.
const maxRater = crdt.MaxKey

var errGone = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied,
	Detail: "the vote was dropped, because its connection is closed; nothing was counted; keep both directions open until the response arrives"}

// Rate is Cast for a Go call.
func (r *Ratings) Rate(b Ballot) (Rated, error) { return r.Cast(&Call{Ballot: b}) }

// Cast takes a token from each voting limit and records the vote. The error is an *api.Refusal, and
// then nothing was taken.
//
// A vote with a rater is that rater's register: again it changes nothing, a later one replaces
// it, 0 withdraws it. One without a rater, but with an idempotency key, is the register of that
// key: the client that draws a key for each vote and sends it again with each try is counted
// once, whatever nodes its tries reach, also on both sides of a cut and after a restart. (Why
// not a memory of recent keys beside a counter: it would be one node's, and a retry goes to
// another when it matters.) One with neither is counted each time that it comes.
//
// order.go decides which vote is later, payment.go what it costs, and register.go whose it is.
func (r *Ratings) Cast(c *Call) (Rated, error) {
	if err := c.Check(); err != nil {
		return Rated{}, err
	}
	takes := decision.Service{Limiter: r.Takes, Start: r.Takes.StartGate()}
	limits, err := c.resolve(&takes, r.RatingsLimit())
	if err != nil {
		return Rated{}, err
	}
	at := c.registers(identifying(limits))
	takes.Start.Wait() // for the stored votes
	held, err := r.look(&c.Ballot, at)
	if err != nil {
		r.counts.full.Add(1)
		return Rated{}, err
	}
	now := r.Wall()
	stamp, err := held.stampFor(c.Time, now)
	if err != nil {
		return Rated{UsableTime: now}, err
	}
	// The sender still waits after the vote got its stamp, so its next vote gets a later one, however
	// long this goroutine is delayed from here on.
	if c.Sender != nil && c.Sender.HasGone() {
		return Rated{}, errGone
	}

	isStale := held.supersedes(stamp, c.Vote)
	switch {
	case isStale:
		err = c.allowUnpaid(&takes)
	case c.Vote == 0 && held.exists:
		err = c.payIfPossible(&takes)
	default:
		err = c.pay(&takes)
	}
	if err != nil {
		return Rated{}, err
	}
	take := c.Result.Tightest().Decision
	if !c.Result.Allowed {
		r.counts.limited.Add(1)
		return Rated{Take: take}, nil
	}

	out, err := r.record(&c.Ballot, at, stamp)
	if err != nil { // another request took the last room, or removed the subject
		c.refund(&takes)
		r.counts.full.Add(1)
		return Rated{}, err
	}
	r.counts.recorded(out.Changed)
	out.Take = take
	return out, nil
}

func (b *Ballot) Check() error {
	switch {
	case b.Subject == "" || len(b.Subject) > ratings.MaxSubject || !utf8.ValidString(b.Subject):
		return api.Refuse("invalid subject (%d bytes); it must be 1 to %d bytes of UTF-8, so hash longer subjects", len(b.Subject), ratings.MaxSubject)
	case b.Vote < -1 || b.Vote > 1:
		return api.Refuse("invalid vote %d; expected 1, -1, or 0 to withdraw a vote", b.Vote)
	case len(b.Rater) > maxRater || !utf8.ValidString(b.Rater):
		return api.Refuse("invalid rater (%d bytes); it must be at most %d bytes of UTF-8, so hash longer names", len(b.Rater), maxRater)
	case len(b.Once) > maxRater:
		return api.Refuse("the Idempotency-Key is too long (%d bytes, maximum %d)", len(b.Once), maxRater)
	case b.Vote == 0 && b.Rater == "" && b.Once == "":
		return api.Refuse("to withdraw a vote, send the rater or the Idempotency-Key that it was cast with")
	}
	return nil
}

// look returns the rater's stored vote, and an error if there is no room for the ballot.
func (r *Ratings) look(b *Ballot, at registers) (lastVote, error) {
	r.pages.RLock()
	defer r.pages.RUnlock()
	sub := r.subjects[b.Subject]
	_, err := r.place(b, sub, at)
	return sub.lastVote(at), err
}

// place returns the register for a ballot. Without room for the normal one, a stored vote is changed where it is. Caller holds the lock.
func (r *Ratings) place(b *Ballot, sub *subject, rater registers) (uint64, error) {
	if r.admit(b, sub, rater.normal) == nil {
		return rater.normal, nil
	}
	return rater.spelled, r.admit(b, sub, rater.spelled)
}

// admit refuses what there is no room for. sub is nil for a new subject. Caller holds the lock.
func (r *Ratings) admit(b *Ballot, sub *subject, rater uint64) error {
	switch {
	case sub.isRemoved():
		return errRemoved
	case sub == nil && r.rated() >= r.bounds.subjects:
		return errFull(b)
	case sub != nil && (rater == 0 || sub.page(rater).Has(rater)):
		return nil
	case sub != nil && sub.held >= r.bounds.raters || rater != 0 && r.votes >= r.bounds.votes:
		return errFull(b)
	}
	return r.checkMemory(b, sub == nil)
}

func errFull(b *Ballot) error {
	return &api.Refusal{Status: http.StatusInsufficientStorage, Detail: fmt.Sprintf("cannot add a vote on %q: the cluster has reached its maximum number of subjects, votes, or raters per subject "+
		"(see openclaw_ratings_subjects and openclaw_ratings_votes); existing votes can still be changed; to store more, run a second cluster", b.Subject)}
}

// record records a vote, if there is still room for it and the rater has no later one.
func (r *Ratings) record(b *Ballot, at registers, stamp crdt.Stamp) (Rated, error) {
	r.pages.Lock()
	defer r.pages.Unlock()
	sub := r.subjects[b.Subject]
	rater, err := r.place(b, sub, at)
	if err != nil {
		return Rated{}, err
	}
	held := sub.lastVote(at)
	if held.supersedes(stamp, b.Vote) {
		return Rated{Rating: sub.rating(), Vote: held.value, UsableTime: held.timeAfter()}, nil
	}
	if sub == nil {
		sub = r.getOrCreate(b.Subject, r.bounds.subjects)
		r.own++
	}
	before := sub.totals
	if old := sub.page(at.spelled); rater != at.spelled && old.Has(at.spelled) {
		if r.change(old, func() bool { return old.Vote(at.spelled, 0, stamp) }) {
			r.touch(old)
		}
	}
	p := sub.page(rater) // 0 is on the first
	isStored := r.change(p, func() bool {
		if rater == 0 {
			return p.Add(crdt.SlotID{Writer: r.Writer}, int64(max(0, b.Vote)), int64(max(0, -b.Vote)))
		}
		// A repeated vote gets the new stamp too, to win over a change that this node has not heard of.
		return p.Put(ratings.NewVote(rater, b.Vote, stamp))
	})
	if isStored {
		r.touch(p)
		r.split(sub)
	} else if rater == 0 {
		return Rated{}, errFull(b)
	}
	return Rated{Rating: sub.rating(), Vote: b.Vote, Changed: sub.totals != before || !held.exists}, nil
}

func (sub *subject) rating() Rating {
	return Rating{sub.entry.Subject, sub.up, sub.down, ranking.WilsonLower(sub.up, sub.down)}
}
