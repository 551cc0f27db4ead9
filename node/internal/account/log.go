package account

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limit"
)

// Log connects accounts to the log of strict limits. Package accountlog implements it.
type Log interface {
	// WriteGrant has the leader call DecideGrant, and merges the committed record.
	WriteGrant(ctx context.Context, w GrantWrite) (Committed, error)
	// Commit appends the records of a write to the log, and reports whether the leader has applied them.
	Commit(ctx context.Context, batches []durable.Batch) bool
}

// UseLog sets the Log of a Service, and must be called before the first write.
func (s *Service) UseLog(log Log) { s.log = log }

// ErrInDoubt is returned by Log.WriteGrant if the leader has not confirmed a write.
var ErrInDoubt = errors.New("account: the write may or may not be committed")

// GrantWrite is a top-up or a revocation.
type GrantWrite struct {
	TopUp
	Revoke bool
}

// Committed is the result of a GrantWrite that has been committed to the log.
type Committed struct {
	Granted
	Record []byte // a batch of RecordsKind
}

// isStrictQuota reports whether the limit is a strict quota, whose top-ups must be written through
// the Raft log.
func (s *Service) isStrictQuota(limit string) bool {
	l := s.Limiter.Find(limit)
	return s.log != nil && l != nil && l.Strict && l.Window != crdt.NoWindow
}

// hasStrictKey reports whether a strict limit has a key with this name.
func (s *Service) hasStrictKey(key string) bool {
	return s.log != nil && s.Limiter.HasStrict() && slices.ContainsFunc(s.Limiter.InForce().All, func(l *limit.Limit) bool {
		return l.Strict && slices.ContainsFunc(l.Keys, func(name string) bool { return strings.EqualFold(name, key) })
	})
}

var (
	errNoLeader = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
		Detail: "the change is in effect on a majority of the voters, but the leader of strict limits did not confirm it; repeat the request"}
	errGrantInDoubt = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
		Detail: "the leader of strict limits did not confirm this request, so it may or may not have been applied; repeat the request"}
)

// writeToLog commits g through the log, and adds the committed record to w. If the result is
// unknown, it returns the ID with the error.
func (s *Service) writeToLog(ctx context.Context, g GrantWrite, w *write) (Granted, error) {
	hasID := g.ID != ""
	g.ID = cmp.Or(g.ID, rand.Text())
	out, err := s.log.WriteGrant(ctx, g)
	isInDoubt := errors.Is(err, ErrInDoubt)
	if isInDoubt && !hasID { // the caller cannot ask the next leader, so do that here
		out, err = s.log.WriteGrant(ctx, g)
		out.Again = false
	}
	if isInDoubt && err != nil {
		return Granted{ID: g.ID, Tokens: g.Tokens}, errGrantInDoubt
	}
	if err != nil {
		return Granted{}, err
	}
	w.batches = append(w.batches, durable.Batch{Kind: RecordsKind, Data: out.Record})
	out.ID, out.Idempotent = g.ID, hasID
	return out.Granted, nil
}

// DecideGrant runs on the leader. It validates a top-up or revocation and passes the resulting
// record to the function commit, which must apply it. No state changes before that. The caller must
// serialize writes to the same top-up.
func (s *Service) DecideGrant(w GrantWrite, commit func(record []byte) error) (Committed, error) {
	d, err := s.decide(w)
	if err != nil {
		return Committed{}, err
	}
	out := Committed{Granted: d.Granted, Record: s.Customers.GrantBatch(d.name)}
	if d.grant != nil {
		if out.Record, err = s.Customers.StageGrant(d.grant); err != nil {
			return Committed{}, err
		}
	}
	if err := commit(out.Record); err != nil {
		return Committed{}, err
	}
	s.unmute(&d)
	return out, nil
}
