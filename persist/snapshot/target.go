package snapshot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/internal/cause"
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
	maxCall         = 2 * time.Minute  // timeout for any store call, in case the store has none of its own
	maxBackoff      = time.Minute      // longest pause between attempts to write to a failing store
	maxLocalBackoff = 10 * time.Second // replaces maxBackoff for the node's own disk, which no other node uses
	alarmBackoff    = time.Minute      // shortest pause after an error that an operator must fix
	abandonedFor    = 2 * time.Minute  // how long a write that got no response may still be applied
	maxForeign      = 1 << 16          // most foreign keys that are tracked for each store; any others are read again
)

// target is a store together with the Manager's state for it.
type target struct {
	store     persist.Store
	stats     persist.StoreStats      // guarded by Manager.statsMu
	foreign   map[string]*foreignKey  // keys of other writers; guarded by Manager.stateMu
	joiners   map[chainID]ChainJoiner // of the chains that are being read, until a Get succeeds; guarded by Manager.stateMu
	wasRead   bool                    // the store was read completely at least once; written under Manager.statsMu
	nextRead  time.Time               // when to reread the store, unless readFully is set
	readFully bool                    // the store has returned all values that it held when this node started
	writers   []string                // see persist.Stats.Writers; guarded by Manager.statsMu
	awaited   map[string]bool         // see noteListed; guarded by Manager.statsMu

	isShortOfSpace  bool // for deltas, in the present save
	reconcileFailed bool // the latest one, in this store

	failed      struct{ put, other error } // the results of the last calls; guarded by Manager.statsMu
	lastErr     error                      // error of the last Put, or nil
	nextPut     time.Time                  // end of our backoff after a failed Put
	backoff     *backoff.ExponentialBackOff
	pausedUntil time.Time // end of a pause that the store requested; no call is made before then
	pauseErr    error     // the error that requested the pause
}

// foreignKey is a key of another writer: of another node, or of an earlier run of this one.
type foreignKey struct {
	version  uint64    // the version that was joined, or was found to be unusable
	joinedAt uint64    // Manager.sequence at the time of the join; copies with a higher sequence contain the value
	gone     time.Time // when it was first known that the writer is gone; zero: it may still write
	segments uint64    // of a delta, those for which this version was joined
	written  time.Time // of the version that was joined, by its writer's clock
	note     deltaNote // of that version, if it is a delta
	reported bool      // a missing value was reported for this delta
	hasItems bool      // the version that was joined had a payload
	unusable bool
	damaged  bool // it is unusable because it is corrupt
}

// has reports whether the listed version of the value, or a newer one, was joined or found
// unusable. If the listing has no version, a usable value has to be read again. f may be nil.
func (f *foreignKey) has(e persist.Entry) bool {
	return f != nil && f.version >= e.Version && (e.Version != 0 || f.unusable)
}

// getOrCreate returns the record for a foreign key. Beyond maxForeign keys, a new record is
// returned but not kept. The caller holds Manager.stateMu.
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
	return &target{
		store: store, stats: persist.StoreStats{Name: store.Name()},
		foreign: map[string]*foreignKey{}, joiners: map[chainID]ChainJoiner{}, backoff: b,
	}
}

// ready reports whether the store may be written to now. If the parameter asked is true, a caller
// is waiting for a snapshot, and the backoff is ignored.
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

// call runs the store operation f with a timeout. If the store has asked for a pause that has not
// ended, it returns an error instead.
func (m *Manager) call(ctx context.Context, r role, op string, f func(context.Context, persist.Store) error) error {
	t := m.targets[r]
	if time.Now().Before(t.pausedUntil) {
		return t.pauseErr
	}
	ctx, cancel := context.WithTimeout(ctx, maxCall)
	defer cancel()
	begin := time.Now()
	err := f(ctx, t.store)
	if errors.Is(err, cause.ErrNotJoined) {
		return err
	}
	m.cfg.Observe(t.store.Name(), op, resultOf(err), time.Since(begin))
	m.noteHealth(r, op, err)
	if e := longestPause(err); e != nil && e.Until.After(t.pausedUntil) {
		t.pausedUntil, t.pauseErr = e.Until, e
	}
	return err
}

// noteHealth updates persist.StoreStats.Failing after a call. A store that can be read may still
// reject writes, so only a write ends a failure of writes. But nothing is written to a fallback
// that is not in use, so any call will do there.
func (m *Manager) noteHealth(r role, op string, err error) {
	t := m.targets[r]
	m.updateStats(func(s *persist.Stats) {
		switch {
		case op == "put":
			t.failed.put = err
		case r == fallback && s.WritesTo == persist.ToPrimary:
			t.failed.put, t.failed.other = nil, err
		default:
			t.failed.other = err
		}
		failure := cmp.Or(t.failed.put, t.failed.other)
		t.stats.Failing, t.stats.Error = failure != nil, ""
		if e := longestPause(failure); e != nil { // unlike a persist.Partial, it names no key
			t.stats.Error = fmt.Sprint(e.Err)
		} else if failure != nil {
			t.stats.Error = failure.Error()
		}
	})
}

// longestPause returns the store error in err that requests the longest pause, or nil if err
// contains no store error.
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

// noteResult updates the store's health and backoff after a Put, and logs when the store starts to
// fail or recovers.
func (m *Manager) noteResult(r role, err error) {
	t := m.targets[r]
	if err == nil {
		if t.lastErr != nil {
			m.log.Info("persist: store recovered", "store", t.store.Name())
			if r != disk { // the store may have lost data during its outage
				m.reconcileBy(time.Now().Add(m.jitter(5 * time.Second)))
			}
		}
		t.lastErr, t.nextPut = nil, time.Time{}
		t.backoff.Reset()
		return
	}
	if now := time.Now(); !now.Before(t.nextPut) { // an attempt that Snapshot forced during the backoff does not extend it
		wait := t.backoff.NextBackOff()
		switch persist.KindOf(err) {
		case persist.Denied, persist.Misconfigured:
			wait = max(wait, alarmBackoff)
		case persist.Throttled: // the store has set a pause, unless its quota is exhausted, which an operator can raise at any time
			wait = min(wait, alarmBackoff)
		}
		t.nextPut = now.Add(wait)
	}
	if t.lastErr == nil || persist.KindOf(t.lastErr) != persist.KindOf(err) {
		m.log.Warn("persist: store is failing; its segments are retried later", "store", t.store.Name(),
			"kind", persist.KindOf(err).String(), "error", err)
	}
	t.lastErr = err
}

func (m *Manager) reconcileBy(at time.Time) {
	if at.Before(m.nextReconcile) {
		m.nextReconcile = at
	}
}

// jitter returns a random duration between 0 and d. It depends only on the writer, which is random,
// and the current second, so tests can repeat it.
func (m *Manager) jitter(d time.Duration) time.Duration {
	random := rand.New(rand.NewPCG(m.cfg.Writer, uint64(time.Now().Unix())))
	return time.Duration(random.Int64N(int64(d) + 1))
}

// about returns d plus or minus up to 10%, so that nodes that started together do not keep calling
// a store at the same time.
func (m *Manager) about(d time.Duration) time.Duration { return d - d/10 + m.jitter(d/5) }
