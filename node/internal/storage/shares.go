package storage

import (
	"maps"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// A node's share of a quota never shrinks within a window, and a minority cannot get it again. So
// the clock file keeps the shares for the next run. They expire, because a node that was away does
// not know what the others have spent meanwhile.

const (
	// maxAway is how long a node may be away, in total since it last had a majority, and still keep
	// its shares.
	maxAway = 10 * time.Minute
	// minRun is how long a run has to last not to count as time away. A node in a crash loop
	// forgets what it allows.
	minRun = time.Minute
	// maxSetBack is how far the machine's clock may go back during a restart. Beyond that, the
	// downtime is unknown.
	maxSetBack = time.Second
)

// savedShares is the part of the clock file that has the shares.
type savedShares struct {
	Windows map[string]float64 `json:"windows,omitempty"` // see limit.ShareOf
	At      int64              `json:"at_ms"`             // when the node last had them, in Unix milliseconds by the machine's clock
	Away    time.Duration      `json:"away_ns"`           // how much of maxAway was used by then
}

// shares is what this run knows of its shares.
type shares struct {
	mu      sync.Mutex
	saved   savedShares    // what the next write saves; the zero value grants nothing
	away    time.Duration  // how much of maxAway is used
	resumed time.Time      // when ResumeShares was first called
	hadCopy bool           // the disk had the usage of the previous run
	limits  *limit.InForce // what saved.Windows was computed from

	isRestart bool // see IsBriefRestart
}

// wall returns the machine's time. The agreed time is of no use here, because a node that starts in
// a minority does not know it.
func (f *Files) wall() time.Time { return time.Now().Add(f.cfg.Settings.WallAhead) }

// readShares keeps the shares of the previous run, unless they have expired.
func (f *Files) readShares(saved savedShares) {
	down := f.wall().Sub(time.UnixMilli(saved.At))
	if down < -maxSetBack || down > maxAway-saved.Away {
		return
	}
	s := &f.shares
	s.mu.Lock()
	defer s.mu.Unlock()
	s.saved = saved
	s.away = saved.Away + max(0, down)
	s.isRestart = true
}

// IsBriefRestart reports whether an earlier run on this disk was serving with all its data a short
// time ago.
func (f *Files) IsBriefRestart() bool {
	f.shares.mu.Lock()
	defer f.shares.mu.Unlock()
	return f.shares.isRestart
}

// ResumeShares lets the node spend the shares of its previous run. Call it when the disk has been
// read. isComplete says whether it had the usage of that run; otherwise the shares are discarded.
// Only the first call has an effect.
func (f *Files) ResumeShares(isComplete bool) {
	s := &f.shares
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.resumed.IsZero() {
		return
	}
	s.resumed, s.hadCopy = time.Now(), isComplete
	if isComplete && s.saved.At != 0 {
		f.cfg.Limiter.ResumeShares(s.saved.Windows)
		return
	}
	s.saved, s.away = savedShares{}, 0
}

// noteShares updates what the next write saves, and reports whether a share has changed. A share
// that this run gets before it has caught up, or while data is missing, is not saved, because the
// node lacks the usage that goes with it.
func (f *Files) noteShares() (changed bool) {
	s := &f.shares
	s.mu.Lock()
	defer s.mu.Unlock()
	data := f.cfg.Limiter.StartGate().Data()
	if s.resumed.IsZero() || data.IsLoading || data.Missing != "" && !s.hadCopy {
		return false
	}
	caughtUp := f.cfg.Limiter.CaughtUp()
	isCurrent := caughtUp && f.cfg.Refill.State.Load().Majority
	if isCurrent {
		s.away = 0
	}
	if isCurrent || time.Since(s.resumed) >= minRun {
		s.saved.At, s.saved.Away = f.wall().UnixMilli(), s.away
	}
	limits := f.cfg.Limiter.InForce()
	if !caughtUp || limits == s.limits {
		return false
	}
	windows := map[string]float64{}
	for _, l := range limits.All {
		if l.Window != crdt.NoWindow {
			window, share := l.ShareOf()
			windows[window] = share
		}
	}
	changed = !maps.Equal(windows, s.saved.Windows)
	s.limits, s.saved.Windows = limits, windows
	return changed
}

func (s *shares) toSave() savedShares {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.saved
}
