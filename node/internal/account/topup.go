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
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// retryFor is the minimum time for which the record of a top-up (a grant) is kept, so that a
// retried top-up counts only once. The API promises one week.
const retryFor = 8 * 24 * time.Hour

// TopUp is a request to raise the capacity of a quota for one key until the current window ends.
type TopUp struct {
	Limit, Key string // identify the bucket
	ID         string // the caller's idempotency key; if empty, every request adds a new top-up
	Tokens     int64
	Set        *limit.InForce // the limits under which Key and Tokens were parsed; nil if they are valid under any limits
}

// ErrReloaded means that the limits were reloaded after TopUp.Set was read. Nothing was granted,
// and the caller must parse the request again. A top-up may wait for the node to start and for
// other writes, and must not be applied to a key or a window that became obsolete meanwhile.
var ErrReloaded = errors.New("the limits have changed")

// Granted is the outcome of a top-up or a revocation.
type Granted struct {
	durable.Receipt
	ID         string
	Tokens     int64
	Again      bool // the request repeats an earlier one, so nothing changed
	Idempotent bool // retrying the request would not grant the tokens twice
	Revoked    bool
	DebtPaid   float64 // the part of Tokens that covers earlier usage
}

// TopUp grants a top-up, unless one with the same ID already exists. It makes the grant durable in
// both cases, because the first attempt may have failed to do so. A top-up without an ID is revoked
// if that fails.
func (s *Service) TopUp(ctx context.Context, t TopUp) (Granted, error) {
	if len(t.ID) > ledger.MaxGrantID {
		return Granted{}, api.Refuse("the Idempotency-Key is too long (%d bytes, maximum %d)", len(t.ID), ledger.MaxGrantID)
	}
	return s.writeGrant(ctx, GrantWrite{TopUp: t})
}

// Revoke cancels a grant. Tokens of the grant that were already used become a debt. t.Tokens is
// ignored.
func (s *Service) Revoke(ctx context.Context, t TopUp) (Granted, error) {
	return s.writeGrant(ctx, GrantWrite{TopUp: t, Revoke: true})
}

func (s *Service) writeGrant(ctx context.Context, g GrantWrite) (Granted, error) {
	if err := s.awaitStart(ctx); err != nil {
		return Granted{}, err
	}
	if err := s.checkNoAllowance(&g); err != nil {
		return Granted{}, err
	}
	if err := s.checkMajority(ctx, &g); err != nil {
		return Granted{}, err
	}
	var w write
	var out Granted
	var err error
	if s.isStrictQuota(g.Limit) {
		if out, err = s.writeToLog(ctx, g, &w); err == nil {
			out.Receipt, err = s.commit(durable.WithoutMajority(ctx), &w) // the log has one
		}
	} else if out, err = s.writeHere(g, &w); err == nil {
		out.Receipt, err = s.commit(ctx, &w)
	}
	if err != nil && g.ID == "" && out.ID != "" {
		return Granted{ID: out.ID}, s.withdraw(ctx, g.TopUp, out.ID)
	}
	return out, err
}

var errNoMajority = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
	Detail: "this node reaches no majority of the voters that could store the top-up; nothing was changed; retry, or use another node"}

// checkMajority rejects a new top-up before anything has changed, if no majority would confirm it.
// It asks the peers, because a node needs seconds to notice that it is cut off.
func (s *Service) checkMajority(ctx context.Context, g *GrantWrite) error {
	_, isRetry := s.Customers.Grant(ledger.GrantName{Limit: g.Limit, Key: g.Key, ID: g.ID})
	isNew := !g.Revoke && !isRetry
	if isNew && s.HasMajority != nil && durable.NeedsMajority(ctx) && !s.HasMajority(ctx) {
		return errNoMajority
	}
	return nil
}

// withdraw revokes an unconfirmed top-up whose ID this node has generated, and returns the error
// for its caller, whose retry will get another ID. A revoked copy cancels all others wherever they
// meet, including one that the leader of strict limits commits later. The status is 503, which
// invites a retry, only if the revocation cannot be lost while a peer keeps the top-up.
func (s *Service) withdraw(ctx context.Context, t TopUp, id string) error {
	name := ledger.GrantName{Limit: t.Limit, Key: t.Key, ID: id}
	g, known := s.Customers.Grant(name)
	if l := cmp.Or(t.Set, s.Limiter.InForce()).Find(t.Limit); !known && l != nil {
		g = s.newGrant(l, name, t.Tokens)
		g.At = crdt.StampAt(s.Limiter.Now())
	}
	g.Revoked = true
	var w write
	w.add(&g)
	w.flush()
	if err := s.Merge(w.batches[0].Data); err != nil {
		return err
	}
	receipt, err := s.commit(ctx, &w)
	if err != nil && receipt.Lacking { // a peer may have the top-up, and never hear from this node again
		return &api.Refusal{Status: http.StatusGatewayTimeout, Detail: "this node has lost its majority during the top-up, and has revoked it, " +
			"but other nodes may count it until they hear of that; before you retry on another node, revoke the ID " + id + " there"}
	}
	return &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
		Detail: "the top-up could not be stored safely, so this node has revoked it; retry, or use another node"}
}

// checkNoAllowance judges a new top-up. It is not a part of decide, which the leader also runs for
// what its peers have accepted.
func (s *Service) checkNoAllowance(g *GrantWrite) error {
	l := cmp.Or(g.Set, s.Limiter.InForce()).Find(g.Limit)
	_, isRetry := s.Customers.Grant(ledger.GrantName{Limit: g.Limit, Key: g.Key, ID: g.ID})
	if l == nil || g.Revoke || isRetry {
		return nil
	}
	return s.Limiter.CheckNoAllowance(l, g.Key)
}

// writeHere applies g to this node's memory, without the log, and adds the changed records to w.
func (s *Service) writeHere(g GrantWrite, w *write) (Granted, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, err := s.decide(g)
	if err != nil {
		return Granted{}, err
	}
	if d.grant != nil {
		if err := s.Customers.WriteGrant(d.grant); err != nil {
			return Granted{}, err
		}
	}
	s.unmute(&d)
	w.batches = append(w.batches, durable.Batch{Kind: RecordsKind, Data: s.Customers.GrantBatch(d.name)})
	return d.Granted, nil
}

// grantDecision describes the changes that a validated GrantWrite will make.
type grantDecision struct {
	Granted
	name    ledger.GrantName
	grant   *ledger.Grant // the grant to store; nil if there is nothing to store
	quota   *limit.Limit  // set only for a new top-up
	isMuted bool          // earlier webhooks would suppress new ones; see markersCover
}

// decide validates a write against this node's grants and returns the changes to make. It modifies
// nothing.
func (s *Service) decide(w GrantWrite) (d grantDecision, err error) {
	d.name = ledger.GrantName{Limit: w.Limit, Key: w.Key, ID: cmp.Or(w.ID, rand.Text())}
	g, known := s.Customers.Grant(d.name)
	switch {
	case w.Revoke && !known:
		return d, &api.Refusal{Status: http.StatusNotFound, Detail: fmt.Sprintf(
			"top-up %.64q was not found on this node for this limit and key; use the id from the top-up response", api.Redact(w.ID))}
	case w.Revoke:
		d.Granted = Granted{ID: g.ID, Tokens: g.Amount.Whole(), Again: g.Revoked, Idempotent: true, Revoked: true}
		g.Revoked = true
		d.grant = &g
	case !known:
		return s.decideNew(w.TopUp, d.name)
	case g.Amount.Whole() != w.Tokens:
		return d, s.conflict(&g)
	default:
		d.Granted = Granted{ID: g.ID, Tokens: w.Tokens, Again: true, Idempotent: true, Revoked: g.Revoked}
		d.grant = s.repeat(&g)
	}
	return d, nil
}

func (s *Service) decideNew(t TopUp, name ledger.GrantName) (grantDecision, error) {
	set := s.Limiter.InForce()
	if t.Set != nil && t.Set != set {
		return grantDecision{}, ErrReloaded
	}
	l := set.Find(t.Limit)
	if l == nil {
		return grantDecision{}, fmt.Errorf("%w %.64q", limiter.ErrUnknownLimit, t.Limit)
	}
	before := s.Limiter.LookAt(l, t.Key)
	if err := s.Limiter.CheckTopUp(before.Limit, t.Tokens); err != nil {
		return grantDecision{}, err
	}
	g := s.newGrant(l, name, t.Tokens)
	debt := s.Limiter.WithoutEstimates(l, t.Key, before.Debt)
	out := Granted{ID: g.ID, Tokens: t.Tokens, Idempotent: t.ID != "", DebtPaid: min(debt.Tokens(), float64(t.Tokens))}
	return grantDecision{Granted: out, name: name, grant: &g, quota: l, isMuted: s.markersCover(l, t.Key, g.Amount)}, nil
}

// unmute runs after a top-up has been written. A bucket has markers that record which webhooks were
// sent, so that none is repeated. If they would suppress the webhooks for the new capacity, unmute
// clears them.
func (s *Service) unmute(d *grantDecision) {
	if d.isMuted {
		limiter.StartEpoch(s.Limiter, d.quota, d.name.Key)
	}
}

// markersCover reports whether a bucket's markers would suppress quota.exhausted or all warn_at
// events after a top-up. A marker records the highest level at which a webhook was sent, and
// suppresses the same event up to that level. That matters if the capacity was higher earlier. The
// warnings of a lifetime quota are ignored, because their marker is meant to stay in effect across
// purchases.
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
	warned := b.Marked(crdt.MarkWarned) - 1 // the threshold of the last warning, in tokens
	return percent > 0 && l.Window != crdt.Lifetime && warned > (before*percent/100).Whole() && warned >= (after*percent/100).Whole()
}

// conflict returns the error for a top-up that reuses the ID of g with a different amount. If this
// node has no majority, the error is retryable, because the node may have missed an erasure of g.
func (s *Service) conflict(g *ledger.Grant) error {
	used := fmt.Sprintf("this Idempotency-Key was already used for a top-up of %d tokens", g.Amount.Whole())
	if s.LacksMajority != nil && s.LacksMajority() {
		return &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
			Detail: used + ", but this node has no majority, and may have missed an erasure of the customer; nothing was changed; retry on another node"}
	}
	return &api.Refusal{Status: http.StatusConflict, Detail: used + "; send the same amount to retry it, or use a new Idempotency-Key for a new top-up"}
}

// newGrant returns a grant for the current window of l.
func (s *Service) newGrant(l *limit.Limit, name ledger.GrantName, tokens int64) ledger.Grant {
	until := l.End()
	if l.Previous() != nil { // usage is still reported during the next window, which may be a longer month
		until = until.Add(l.Period() + 4*24*time.Hour)
	}
	g := ledger.Grant{
		GrantName: name,
		Amount:    crdt.Milli(tokens) * crdt.Token,
		Window:    counter.Of(&l.Definition, l.Start()).Window,
		Until:     max(until.Unix(), s.Limiter.Now().Add(retryFor).Unix()),
	}
	g.Owners, g.Source = plan.Owners(l.Keys, name.Key), ledger.SourceOf(l.Name, l.Places)
	return g
}

// repeat returns a new copy of the top-up g that records a retry, or nil if none should be stored.
// Copies of a top-up count only once. The copy matters if the customer was erased without this
// node's knowledge: the request is then a new top-up, and the copy survives because it is newer
// than the erasure. If there was no erasure, a revoked top-up stays revoked.
func (s *Service) repeat(g *ledger.Grant) *ledger.Grant {
	l := s.Limiter.Find(g.Limit)
	// An edit may have made the current window start before that of g. A copy would then move the
	// top-up into the current window.
	if l == nil || l.Window == crdt.NoWindow || l.First < g.Window {
		return nil
	}
	return new(s.newGrant(l, g.GrantName, g.Amount.Whole()))
}
