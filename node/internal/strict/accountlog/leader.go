package accountlog

import (
	"cmp"
	"errors"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/strict"
)

// execute decides a request on the Raft leader. It commits the result only in the Raft term that
// the request names.
func (l *Log) execute(req *request) response {
	name := ledger.GrantName{Limit: req.Limit, Key: req.Key, ID: req.ID}
	if !l.lock(name) {
		return response{outcome: notExecuted}
	}
	defer l.unlock(name)

	// Committing an empty entry proves that this node is still the leader, and that it has applied
	// any earlier write whose outcome was in doubt.
	if !l.Strict.CommitIn(req.term, nil) {
		return response{outcome: notExecuted}
	}
	w := req.GrantWrite
	w.Set = l.Accounts.Limiter.InForce()
	if w.Set.Set.Edition.Hash != req.limits { // the sender has different limits, so the key may identify another bucket here
		return response{outcome: notExecuted}
	}
	out, err := l.Accounts.DecideGrant(w, func(record []byte) error {
		if len(record) > 0 && !l.Strict.CommitIn(req.term, []durable.Batch{{Kind: account.RecordsKind, Data: record}}) {
			return account.ErrInDoubt
		}
		return nil
	})
	refusal, isRefusal := errors.AsType[*api.Refusal](err)
	switch {
	case err == nil:
		return response{outcome: committed, Committed: out}
	case isRefusal:
		return response{outcome: rejected, refusal: *api.WithCode(cmp.Or(refusal.Code, api.CodeOther), refusal)}
	case errors.Is(err, account.ErrInDoubt):
		return response{outcome: inDoubt}
	}
	return response{outcome: notExecuted} // the limits have changed
}

// lock acquires the lock for one grant. It returns false if other writes to that grant hold it for
// longer than strict.Deadline.
func (l *Log) lock(name ledger.GrantName) bool {
	timeout := time.After(strict.Deadline)
	for {
		l.mu.Lock()
		done, isBusy := l.writing[name]
		if !isBusy {
			l.writing[name] = make(chan struct{})
		}
		l.mu.Unlock()
		if !isBusy {
			return true
		}
		select {
		case <-done:
		case <-timeout:
			return false
		}
	}
}

func (l *Log) unlock(name ledger.GrantName) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.writing[name])
	delete(l.writing, name)
}
