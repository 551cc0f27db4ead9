package snapshot

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/openclaw/edge/persist"
)

// role is what a store is used for. See Config.
type role int

const (
	primary role = iota
	fallback
	disk
	roles
)

const (
	maxCall         = 2 * time.Minute  // for a store that does not end its calls itself
	maxBackoff      = time.Minute      // between tries to write to a store that fails
	maxLocalBackoff = 10 * time.Second // the same for the node's own disk, which no other node uses
	alarmBackoff    = time.Minute      // at least, where somebody has to correct something
	abandonedFor    = 2 * time.Minute  // for so long, a write without an answer may still be applied
	maxForeign      = 1 << 16          // keys that are remembered; others are read again
)

// target is a store, and what is known of it.
type target struct {
	store     persist.Store
	stats     persist.StoreStats     // guarded by Manager.statsMu
	foreign   map[string]*foreignKey // keys of other writers; guarded by Manager.stateMu
	wasRead   bool                   // completely, at least once; written under Manager.statsMu
	nextRead  time.Time              // until readFully
	readFully bool                   // it has shown everything that was there at the start

	lastErr     error     // of the newest Put; nil: it succeeded
	nextPut     time.Time // no Put before, by our own backoff
	backoff     *backoff.ExponentialBackOff
	pausedUntil time.Time // no call before, as the store has asked for
	pauseErr    error     // with which it asked
}

// foreignKey is a key of another writer: of another node, or of an earlier run of this one.
type foreignKey struct {
	version  uint64    // that was joined, or was unusable
	joinedAt uint64    // Manager.sequence at that time: what this node writes under a higher one contains it
	gone     time.Time // when it was first known that the writer is gone; zero: it may still write
	unusable bool
}

// getOrCreate returns what is known of a key. If there are too many, that is forgotten again. The caller holds Manager.stateMu.
func (t *target) getOrCreate(key string) *foreignKey {
	f := t.foreign[key]
	if f == nil {
		f = new(foreignKey)
		if len(t.foreign) < maxForeign {
			t.foreign[key] = f
		}
	}
	return f
}

func newTarget(store persist.Store, every, longest time.Duration) *target {
	b := backoff.NewExponentialBackOff()
	b.InitialInterval = min(every, longest)
	b.Multiplier = 2
	b.MaxInterval = longest
	return &target{store: store, stats: persist.StoreStats{Name: store.Name()}, foreign: map[string]*foreignKey{}, backoff: b}
}

// ready tells whether the store may be written to. Somebody who has asked for a snapshot does not wait for the backoff.
func (t *target) ready(now time.Time, asked bool) bool {
	return t != nil && !now.Before(t.pausedUntil) && (asked || !now.Before(t.nextPut))
}

// problem returns why the store cannot be written to, as far as that is known.
func (t *target) problem(now time.Time) error {
	switch {
	case t == nil:
		return nil
	case t.lastErr == nil && now.Before(t.pausedUntil):
		return t.pauseErr
	}
	return t.lastErr
}

// call makes a call of a store, unless the store has asked for a pause.
func (m *Manager) call(ctx context.Context, r role, op string, f func(context.Context, persist.Store) error) error {
	t := m.targets[r]
	if time.Now().Before(t.pausedUntil) {
		return t.pauseErr
	}
	ctx, cancel := context.WithTimeout(ctx, maxCall)
	defer cancel()
	begin := time.Now()
	err := f(ctx, t.store)
	m.cfg.Observe(t.store.Name(), op, resultOf(err), time.Since(begin))
	if e := longestPause(err); e != nil && e.Until.After(t.pausedUntil) {
		t.pausedUntil, t.pauseErr = e.Until, e
	}
	return err
}

// longestPause returns the error of a store that asks for the longest pause; nil if there is none.
func longestPause(err error) (e *persist.Error) {
	var partial *persist.Partial
	if !errors.As(err, &partial) {
		errors.As(err, &e)
		return e
	}
	for _, of := range partial.Keys {
		if e == nil || of.Until.After(e.Until) {
			e = of
		}
	}
	return e
}

func resultOf(err error) string {
	var p *persist.Partial
	switch {
	case err == nil:
		return "ok"
	case errors.As(err, &p):
		return "partial"
	}
	return persist.KindOf(err).String()
}

// noteResult records how a Put went for the store as a whole, and logs a change.
func (m *Manager) noteResult(r role, err error) {
	t := m.targets[r]
	if err == nil {
		if t.lastErr != nil {
			m.log.Info("persist: store recovered", "store", t.store.Name())
			if r != disk { // it may have lost something
				m.reconcileBy(time.Now().Add(jitter(5 * time.Second)))
			}
		}
		t.lastErr, t.nextPut = nil, time.Time{}
		t.backoff.Reset()
		return
	}
	if now := time.Now(); !now.Before(t.nextPut) { // a try that somebody asked for makes the backoff no longer
		wait := t.backoff.NextBackOff()
		switch persist.KindOf(err) {
		case persist.Denied, persist.Misconfigured:
			wait = max(wait, alarmBackoff)
		}
		t.nextPut = now.Add(wait)
	}
	if t.lastErr == nil || persist.KindOf(t.lastErr) != persist.KindOf(err) {
		m.log.Warn("persist: store is failing; its segments are retried later or written to the fallback store", "store", t.store.Name(),
			"kind", persist.KindOf(err).String(), "error", err)
	}
	t.lastErr = err
}

func (m *Manager) reconcileBy(at time.Time) {
	if at.Before(m.nextReconcile) {
		m.nextReconcile = at
	}
}

// jitter returns a random part of d.
func jitter(d time.Duration) time.Duration { return time.Duration(rand.Int64N(int64(d) + 1)) }

// about returns d, or up to a tenth more or less, so that nodes that started together do not call together for ever.
func about(d time.Duration) time.Duration { return d - d/10 + jitter(d/5) }
