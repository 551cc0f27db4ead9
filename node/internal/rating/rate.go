package rating

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/http"
	"slices"
	"unicode/utf8"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Ballot is one request to rate.
type Ballot struct {
	Subject string
	Vote    int    // 1 or -1; 0 withdraws a vote
	Rater   string // who votes; "": nobody says
	Once    string // without a rater: the request's idempotency key; "": every request counts
	Payer   string // the key whose bucket of the limit for ratings a token is taken from
}

// Rating is what is said about a subject.
type Rating struct {
	Subject  string
	Up, Down int64
	Wilson   float64 // the lower bound of the 95% Wilson score interval for the share of up votes
}

// Rated is the answer to a ballot. Nothing was recorded if the take was not allowed.
type Rated struct {
	Take    limiter.Decision
	Rating  Rating
	Changed bool // false: the same vote had been counted before
}

// maxRater is the longest rater or idempotency key, in bytes: as a bucket's key.
const maxRater = crdt.MaxKey

// Rate takes a token from the payer's bucket and records the vote. The error is an *api.Refusal, and
// then nothing was taken.
//
// A vote with a rater is that rater's register: again it changes nothing, another one replaces
// it, 0 withdraws it. One without a rater, but with an idempotency key, is the register of that
// key: the client that draws a key for each vote and sends it again with each try is counted
// once, whatever nodes its tries reach, also on both sides of a cut and after a restart. (Why
// not a memory of recent keys beside a counter: it would be one node's, and a retry goes to
// another when it matters.) One with neither is counted each time that it comes.
//
// Spellings that the voting limit counts as one key are one rater.
//
// Withdrawing a vote that this node holds is never denied, not even to a blocked payer. It takes a token only if one is available.
func (r *Ratings) Rate(b Ballot) (Rated, error) {
	if err := b.Check(); err != nil {
		return Rated{}, err
	}
	takes, req := decision.Service{Limiter: r.Takes, Start: r.Takes.StartGate()}, decision.Request{Name: r.RatingsLimit(), Key: b.Payer, Cost: 1, HasCost: true}
	l := takes.Limit(&req)
	rater := b.registers(l)
	takes.Start.Wait() // for the stored votes
	r.pages.RLock()
	_, err := r.place(&b, rater)
	withdraws := b.Vote == 0 && r.subjects[b.Subject].holds(rater)
	r.pages.RUnlock()
	if err != nil {
		r.counts.full.Add(1)
		return Rated{}, err
	}
	switch {
	case l == nil:
		decision.RejectionsOf(r.Takes).UnknownLimit(req.Name)
		return Rated{}, &api.Refusal{Status: http.StatusNotFound, Code: api.CodeUnknownLimit,
			Detail: fmt.Sprintf("votes are rate limited by %q, but no such limit exists; set ratings.limit in the config to a name from GET /v1/limits, as in ratings: {limit: NAME}", req.Name)}
	case !key.Fits(l.KeySpec, b.Payer):
		req.Key = string(key.Append(nil, slices.Repeat([]string{b.Payer}, len(l.Keys))...)) // a vote names one payer, who stands for every part
	}
	if withdraws {
		return r.withdraw(&b, rater, takeIfPossible(&takes, &req, l))
	}
	var res decision.Result
	err = takes.Do(&req, &res)
	if err = cmp.Or(err, res.Err()); err != nil {
		return Rated{}, err
	}
	d := res.Tightest().Decision
	out := Rated{Take: d}
	if !d.Allowed {
		r.counts.limited.Add(1)
		return out, nil
	}
	if out.Rating, out.Changed, err = r.record(&b, rater); err != nil { // another request took the last room
		req.Op = decision.Credit
		_ = takes.Do(&req, new(decision.Result)) // if it fails, the payer loses one token
		r.counts.full.Add(1)
		return Rated{}, err
	}
	r.counts.recorded(out.Changed)
	return out, nil
}

// withdraw records a withdrawal that cannot be denied.
func (r *Ratings) withdraw(b *Ballot, rater registers, take limiter.Decision) (Rated, error) {
	rating, changed, err := r.record(b, rater)
	if err != nil {
		r.counts.full.Add(1)
		return Rated{}, err
	}
	r.counts.recorded(changed)
	return Rated{take, rating, changed}, nil
}

// takeIfPossible returns an allowed take, which may be one of nothing. It looks first, because a denial would be logged, and could start a lockout.
func takeIfPossible(takes *decision.Service, req *decision.Request, l *limiter.Limit) limiter.Decision {
	payer := key.Rewrite(l.KeySpec, req.Key)
	bucket := takes.Limiter.LookAt(l, payer)
	next := takes.Limiter.Predict(&bucket, payer)
	if next.Allowed {
		var res decision.Result
		if err := takes.Do(req, &res); err == nil && res.Allowed {
			return res.Tightest().Decision
		}
	}
	return limiter.Decision{Allowed: true, Limit: bucket.Limit, Level: bucket.Level, ResetAfter: next.ResetAfter}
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

// register is the hash that a ballot's vote is kept under; 0: it is kept under none. Of a secure
// hash 64 bits: nobody finds a rater whose vote would replace another's, and no two of a million
// raters meet but once in 40 million subjects. The subject goes into it, so that what is stored
// does not tell which votes are one person's.
func (b *Ballot) register() uint64 {
	kind, id := byte('r'), b.Rater
	if id == "" {
		kind, id = 'o', b.Once
	}
	if id == "" {
		return 0
	}
	text := append(make([]byte, 0, 2+ratings.MaxSubject+maxRater), kind, byte(len(b.Subject)))
	sum := sha256.Sum256(append(append(text, b.Subject...), id...))
	return min(max(1, binary.BigEndian.Uint64(sum[:])), remover-1)
}

// registers are where a rater's vote may be. They differ if the voting limit normalizes the rater:
// earlier releases stored a vote under the spelling that it came with. Only hashes are stored, so
// such a vote can be found by that spelling alone.
type registers struct{ normal, spelled uint64 }

// registers applies the key rules of the voting limit, which may be nil.
func (b *Ballot) registers(l *limiter.Limit) registers {
	normal := *b
	if l != nil && b.Rater != "" {
		normal.Rater = cmp.Or(key.Identity(l.KeySpec, b.Rater), b.Rater)
	}
	spelled := b.register()
	if normal.Rater == b.Rater {
		return registers{spelled, spelled}
	}
	return registers{normal.register(), spelled}
}

// place returns the register for a ballot. Without room for the normal one, a stored vote is changed where it is. Caller holds the lock.
func (r *Ratings) place(b *Ballot, rater registers) (uint64, error) {
	if r.admit(b, rater.normal) == nil {
		return rater.normal, nil
	}
	return rater.spelled, r.admit(b, rater.spelled)
}

// admit refuses what there is no room for. Caller holds the lock.
func (r *Ratings) admit(b *Ballot, rater uint64) error {
	sub := r.subjects[b.Subject]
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

// record records a vote, if there is still room for it.
func (r *Ratings) record(b *Ballot, at registers) (out Rating, changed bool, err error) {
	stamp := crdt.StampAt(r.Wall())
	r.pages.Lock()
	defer r.pages.Unlock()
	rater, err := r.place(b, at)
	if err != nil {
		return out, false, err
	}
	subjects := len(r.subjects)
	sub := r.getOrCreate(b.Subject, r.bounds.subjects)
	r.own += uint32(len(r.subjects) - subjects)
	before, old := sub.rating(), sub.page(at.spelled)
	moved := rater != at.spelled && old.Has(at.spelled) && r.change(old, func() bool { return old.Vote(at.spelled, 0, stamp) })
	if moved {
		r.touch(old)
	}
	p := sub.page(rater) // 0 is on the first
	if rater != 0 {
		changed = r.change(p, func() bool { return p.Vote(rater, b.Vote, stamp) })
	} else {
		up, down := int64(max(0, b.Vote)), int64(max(0, -b.Vote))
		if changed = r.change(p, func() bool { return p.Add(crdt.SlotID{Writer: r.Writer}, up, down) }); !changed {
			return out, false, errFull(b)
		}
	}
	if changed || r.change(p, func() bool { return p.restamp(rater, b.Vote, stamp) }) {
		r.touch(p)
		r.split(sub)
	}
	if out = sub.rating(); moved {
		changed = out.Up != before.Up || out.Down != before.Down
	}
	return out, changed, nil
}

// restamp moves a repeated vote to the present, so that it wins over a change that this node has not heard of yet.
func (page *votePage) restamp(rater uint64, value int, now crdt.Stamp) bool {
	var repeated ratings.Rating
	repeated.Vote(rater, value, now)
	return page.Join(&repeated)
}

func (sub *subject) rating() Rating {
	return ratingOf(&sub.Entry)
}
