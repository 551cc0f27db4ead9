package account

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/ledger"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/plan"
)

// retryFor is how long a grant is kept at least, so that a retry counts once. A week is promised.
const retryFor = 8 * 24 * time.Hour

// TopUp asks for more of a quota until its window ends.
type TopUp struct {
	Limit, Key string // of the bucket
	ID         string // the caller's idempotency key; "": every request counts
	Tokens     int64
	Set        *limit.InForce // by which Key and Tokens were read from the request; nil: they hold for any
}

// ErrReloaded means that TopUp.Set is no longer in force. Nothing was granted, and the request has to be read again. A top-up may wait for a
// start and for other writes, and must not go to a key or a window that has ceased to count meanwhile.
var ErrReloaded = errors.New("the limits have changed")

// Granted is the outcome of a top-up or a revocation.
type Granted struct {
	durable.Receipt
	ID         string // "": it was stored for older nodes, and has none
	Tokens     int64
	Again      bool // nothing has changed, as the same was done before
	Idempotent bool // a retry would not count again
	Revoked    bool
	DebtPaid   float64 // the part of Tokens that covers earlier usage
}

// TopUp grants a top-up, unless one with its id was granted before. Either way it is durable afterwards, as the first try may have failed in that.
func (s *Service) TopUp(ctx context.Context, t TopUp) (Granted, error) {
	if len(t.ID) > ledger.MaxGrantID {
		return Granted{}, api.Refuse("the Idempotency-Key is too long (%d bytes, maximum %d)", len(t.ID), ledger.MaxGrantID)
	}
	return s.writeGrant(ctx, t, s.grant)
}

// Revoke takes a grant back. What was used of it becomes a debt. t.Tokens is ignored.
func (s *Service) Revoke(ctx context.Context, t TopUp) (Granted, error) {
	return s.writeGrant(ctx, t, s.revoke)
}

func (s *Service) writeGrant(ctx context.Context, t TopUp, apply func(TopUp, versions, *write) (Granted, error)) (Granted, error) {
	if err := s.awaitStart(ctx); err != nil {
		return Granted{}, err
	}
	var w write
	var out Granted
	err := s.withVersions(ctx, func(v versions) (err error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		out, err = apply(t, v, &w)
		return err
	})
	if err != nil {
		return out, err
	}
	out.Receipt, err = s.commit(ctx, &w)
	if refusal := (*api.Refusal)(nil); errors.As(err, &refusal) && !out.Idempotent { // a plain retry would count again
		advice := " only if the top-up is missing after a crash"
		if out.ID != "" {
			advice = " with the header Idempotency-Key: " + out.ID
		}
		err = &api.Refusal{Status: refusal.Status, Detail: refusal.Detail + advice}
	}
	return out, err
}

func (s *Service) grant(t TopUp, v versions, w *write) (Granted, error) {
	name := ledger.GrantName{Limit: t.Limit, Key: t.Key, ID: cmp.Or(t.ID, rand.Text())}
	if g, known := s.Customers.Grant(name); known {
		if g.Amount.Whole() != t.Tokens {
			return Granted{}, s.conflict(&g)
		}
		err := s.repeat(&g)
		s.addGrant(w, name)
		return Granted{ID: g.ID, Tokens: t.Tokens, Again: true, Idempotent: true, Revoked: g.Revoked}, err
	}
	set := s.Limiter.InForce()
	if t.Set != nil && t.Set != set {
		return Granted{}, ErrReloaded
	}
	l := set.Find(t.Limit)
	if l == nil {
		return Granted{}, fmt.Errorf("%w %.64q", limiter.ErrUnknownLimit, t.Limit)
	}
	upgraded, err := v.upgraded()
	if err != nil {
		return Granted{}, err
	}
	before := s.Limiter.LookAt(l, t.Key)
	debtPaid := min(before.Debt.Tokens(), float64(t.Tokens))
	if !upgraded {
		err := limiter.StoreTopUp(s.Limiter, l, t.Key, t.Tokens)
		s.addBuckets(w, s.Limiter.Batch(l, t.Key), map[string]bool{t.Key: true})
		return Granted{Tokens: t.Tokens, DebtPaid: debtPaid}, err
	}
	if err := s.Limiter.CheckTopUp(before.Limit, t.Tokens); err != nil {
		return Granted{}, err
	}
	g := s.newGrant(l, name, t.Tokens)
	isMuted := s.markersCover(l, t.Key, g.Amount)
	if err = s.Customers.WriteGrant(&g); err == nil && isMuted {
		limiter.StartEpoch(s.Limiter, l, t.Key)
	}
	s.addGrant(w, name)
	return Granted{ID: g.ID, Tokens: t.Tokens, Idempotent: t.ID != "", DebtPaid: debtPaid}, err
}

// markersCover reports whether webhooks that were sent at a higher capacity would suppress quota.exhausted, or all warn_at events, after a top-up.
// The warnings of a lifetime quota are left out, because their marker is meant to cover purchases.
func (s *Service) markersCover(quota *limit.Limit, key string, topUp crdt.Milli) bool {
	l, b := s.Limiter.CopyBucket(quota, key)
	if l == nil || l.Unlimited {
		return false
	}
	before, after := l.Effective(), l.Effective()+topUp
	if b.Marked(crdt.MarkExhausted) >= after.Whole() {
		return true
	}
	percent := crdt.Milli(l.WarnAt)
	for _, more := range l.WarnMore {
		percent = max(percent, crdt.Milli(more))
	}
	warned := b.Marked(crdt.MarkWarned) - 1 // the threshold
	return percent > 0 && l.Window != crdt.Lifetime && warned > (before*percent/100).Whole() && warned >= (after*percent/100).Whole()
}

// conflict returns the error for a top-up that has the ID of g and another amount. It is final only with a majority, as g may have been erased.
func (s *Service) conflict(g *ledger.Grant) error {
	used := fmt.Sprintf("this Idempotency-Key was already used for a top-up of %d tokens", g.Amount.Whole())
	if s.LacksMajority != nil && s.LacksMajority() {
		return &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
			Detail: used + ", but this node has no majority, and may have missed an erasure of the customer; nothing was changed; retry on another node"}
	}
	return &api.Refusal{Status: http.StatusConflict, Detail: used + "; send the same amount to retry it, or use a new Idempotency-Key for a new top-up"}
}

// newGrant returns a grant for the present window of l.
func (s *Service) newGrant(l *limit.Limit, name ledger.GrantName, tokens int64) ledger.Grant {
	until := l.End()
	if l.Previous() != nil { // it is reported during the next window, which may be a longer month
		until = until.Add(l.Period() + 4*24*time.Hour)
	}
	g := ledger.Grant{GrantName: name, Amount: crdt.Milli(tokens) * crdt.Token, Window: l.First, Until: max(until.Unix(), s.Limiter.Now().Add(retryFor).Unix())}
	g.Owners = plan.Owners(l.Keys, name.Key)
	return g
}

// repeat records a retry as a copy of its grant, which counts once. The customer may have been erased without this node's knowledge. The
// request is then a new top-up, and the copy outlasts the tombstone. Without one, a revoked grant stays revoked.
func (s *Service) repeat(g *ledger.Grant) error {
	l := s.Limiter.Find(g.Limit)
	if l == nil || l.Window == crdt.NoWindow || l.First < g.Window { // after an edit, an earlier window would move the grant
		return nil
	}
	return s.Customers.WriteGrant(new(s.newGrant(l, g.GrantName, g.Amount.Whole())))
}

func (s *Service) revoke(t TopUp, _ versions, w *write) (Granted, error) {
	g, known := s.Customers.Grant(ledger.GrantName{Limit: t.Limit, Key: t.Key, ID: t.ID})
	if !known {
		return Granted{}, &api.Refusal{Status: http.StatusNotFound, Detail: fmt.Sprintf("top-up %.64q was not found on this node for this limit and key; use the id from the top-up response", api.Redact(t.ID))}
	}
	out := Granted{ID: g.ID, Tokens: g.Amount.Whole(), Again: g.Revoked, Idempotent: true, Revoked: true}
	g.Revoked = true
	err := s.Customers.WriteGrant(&g)
	s.addGrant(w, g.GrantName)
	return out, err
}

func (s *Service) addGrant(w *write, name ledger.GrantName) {
	w.batches = append(w.batches, durable.Batch{Kind: RecordsKind, Data: plan.GrantBatch(s.Customers, name)})
}
