package findings

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/lifecycle"
)

// Tracker knows how long each finding has lasted, and logs findings when they appear, change and
// end. It is safe for concurrent use.
type Tracker struct {
	log *slog.Logger

	mu   sync.Mutex // guards open
	open map[string]*record
}

// record is the history of one finding.
type record struct {
	since    time.Time
	logged   finding // the zero value until it is logged
	loggedAt time.Time
}

// NewTracker returns a Tracker without findings.
func NewTracker(log *slog.Logger) *Tracker { return &Tracker{log: log, open: map[string]*record{}} }

// Update diagnoses a state, and logs the changes. Call it about once a second.
func (t *Tracker) Update(now time.Time, s *State) {
	if s.WaitsFor == lifecycle.Exit { // it no longer looks at its peers, so their problems would seem to end
		return
	}
	begun, ended := t.record(now, diagnose(s), !s.isResuming())
	for _, f := range ended {
		t.log.Info("resolved: "+f.problem, "finding", f.id)
	}
	for _, f := range begun {
		level := slog.LevelWarn
		if f.severity == info {
			level = slog.LevelInfo
		}
		t.log.Log(context.Background(), level, f.String(), "finding", f.id)
	}
}

// record returns the findings to log: those that have lasted and are new or have changed, and the
// logged ones that have ended. None ends unless the list is complete.
func (t *Tracker) record(now time.Time, found []finding, isComplete bool) (begun, ended []finding) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(t.open)) {
		if !isComplete || slices.ContainsFunc(found, func(f finding) bool { return f.id == id }) {
			continue
		}
		if logged := t.open[id].logged; logged.id != "" && !logged.isBrief {
			ended = append(ended, logged)
		}
		delete(t.open, id)
	}
	for _, f := range found {
		r := t.open[f.id]
		if r == nil {
			r = &record{since: now}
			t.open[f.id] = r
		}
		hasLasted := now.Sub(r.since) >= max(f.after, settling) || f.isBrief
		isDue := hasLasted && now.Sub(r.loggedAt) >= settling
		if isDue && !f.isLogged && f.String() != r.logged.String() {
			r.logged, r.loggedAt = f, now
			begun = append(begun, f)
		}
	}
	return begun, ended
}

// Findings diagnoses a state, and returns the findings that have lasted long enough. The result is
// not nil.
func (t *Tracker) Findings(now time.Time, s *State) []api.Finding {
	found := diagnose(s)
	t.mu.Lock()
	defer t.mu.Unlock()
	all := []api.Finding{}
	for _, f := range found {
		var age time.Duration
		if r := t.open[f.id]; r != nil {
			age = max(0, now.Sub(r.since))
		}
		if age >= f.after {
			all = append(all, api.Finding{
				ID: f.id, Severity: f.severity, Problem: f.problem, Action: f.action,
				Nodes: f.nodes, Regions: s.regionsOf(f.nodes), Alert: f.alert, AgeMS: age.Milliseconds(),
			})
		}
	}
	return all
}
