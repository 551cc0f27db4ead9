// Package accountlog sends account writes through the log of strict limits: the top-ups and
// revocations of strict quotas, and other writes that the leader may have missed. See DESIGN.md.
package accountlog

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/strict"
	"github.com/openclaw/edge/node/internal/strict/group"
)

// retryAfter is the delay before a request that the leader did not execute is sent again.
const retryAfter = 50 * time.Millisecond

// Config holds the dependencies of a Log.
type Config struct {
	Accounts *account.Service
	Strict   *strict.Service
}

// Log implements account.Log. It is safe for concurrent use.
type Log struct {
	Config

	mu      sync.Mutex                         // guards the fields below
	writing map[ledger.GrantName]chan struct{} // closed when the leader has finished the grant's current write
	recent  map[uint64]*answer                 // responses to recent requests, by nonce
}

// New returns a Log.
func New(cfg Config) *Log {
	return &Log{Config: cfg, writing: map[ledger.GrantName]chan struct{}{}, recent: map[uint64]*answer{}}
}

// Merge applies a committed batch.
func (l *Log) Merge(b durable.Batch) error {
	if b.Kind != account.RecordsKind {
		return errors.New("accountlog: unknown kind of batch")
	}
	return l.Accounts.Merge(b.Data)
}

// Commit implements account.Log.
func (l *Log) Commit(ctx context.Context, batches []durable.Batch) bool {
	for _, b := range batches {
		if b.Kind != account.RecordsKind || len(b.Data) == 0 {
			continue
		}
		if ctx.Err() != nil || !l.Strict.Commit([]durable.Batch{b}) {
			return false
		}
	}
	return true
}

var errNoLeader = &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeNotApplied, Again: true,
	Detail: "this quota is strict, and this node reaches no leader that can decide; nothing was changed; retry, or use another node"}

// WriteGrant implements account.Log. It resends a request only if the leader is known not to have
// executed it.
func (l *Log) WriteGrant(ctx context.Context, w account.GrantWrite) (account.Committed, error) {
	for end := time.Now().Add(strict.Deadline); time.Now().Before(end) && ctx.Err() == nil; time.Sleep(retryAfter) {
		set := l.Accounts.Limiter.InForce()
		route, _ := l.Strict.Route()
		switch {
		case w.Set != nil && w.Set != set:
			return account.Committed{}, account.ErrReloaded
		case route.Way == group.Fail:
			return account.Committed{}, errNoLeader
		case route.Way == group.Wait:
			continue
		}
		res := l.send(ctx, route, &request{nonce: rand.Uint64(), term: route.Term, limits: set.Set.Edition.Hash, GrantWrite: w})
		switch res.outcome {
		case committed:
			return res.Committed, l.mergeRecord(res.Record)
		case rejected:
			return account.Committed{}, &res.refusal
		case inDoubt:
			return account.Committed{}, account.ErrInDoubt
		case notExecuted:
		}
	}
	return account.Committed{}, errNoLeader
}

// mergeRecord merges a committed grant into this node's state, so that the response can show the
// grant even if its log entry has not been applied here yet.
func (l *Log) mergeRecord(record []byte) error {
	if len(record) == 0 { // the customer has just been erased
		return nil
	}
	return l.Merge(durable.Batch{Kind: account.RecordsKind, Data: record})
}

// send executes a request if this node is the leader, and otherwise forwards it to the next node on
// the route.
func (l *Log) send(ctx context.Context, route group.Route, req *request) response {
	if route.Way == group.Local {
		return l.execute(req)
	}
	members := l.Strict.Peers.View().Members
	i := slices.IndexFunc(members, func(m gossip.Member) bool { return m.Writer == route.To })
	if i < 0 {
		return response{outcome: notExecuted}
	}
	ctx, cancel := context.WithTimeout(ctx, strict.Deadline)
	defer cancel()
	encoded, err := l.Strict.Peers.Call(ctx, members[i], peerapi.MethodAccountWrite, req.encode())
	if err != nil {
		return response{outcome: inDoubt}
	}
	res, err := decodeResponse(encoded)
	if err != nil {
		return response{outcome: inDoubt}
	}
	return res
}

const (
	rememberFor = 10 * strict.Deadline // how long a response is kept for duplicate deliveries
	maxRecent   = 100_000
)

// Answer executes a peer's request, or relays it to the leader. If gossip delivers a request twice,
// both deliveries get the same response.
func (l *Log) Answer(encoded []byte) ([]byte, error) {
	req, err := decodeRequest(encoded)
	if err != nil {
		return nil, err
	}
	a, isFirst := l.remember(req.nonce)
	if a == nil {
		return nil, errors.New("accountlog: too many requests")
	}
	if isFirst {
		a.encoded = l.serve(&req).encode()
		close(a.done)
	}
	<-a.done
	return a.encoded, nil
}

// answer is the response that all deliveries of one request share.
type answer struct {
	done    chan struct{} // closed when the field encoded is set
	encoded []byte
}

// remember returns the answer for a nonce, and creates it on the first delivery. It returns nil if
// maxRecent answers are already stored.
func (l *Log) remember(nonce uint64) (a *answer, isFirst bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a = l.recent[nonce]
	if a != nil || len(l.recent) >= maxRecent {
		return a, false
	}
	a = &answer{done: make(chan struct{})}
	l.recent[nonce] = a
	time.AfterFunc(rememberFor, func() { l.forget(nonce) })
	return a, true
}

func (l *Log) serve(req *request) response {
	route, _ := l.Strict.Route()
	if route.Term != req.term || route.Way != group.Local && route.Way != group.Direct {
		return response{outcome: notExecuted}
	}
	return l.send(context.Background(), route, req)
}

func (l *Log) forget(nonce uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.recent, nonce)
}
