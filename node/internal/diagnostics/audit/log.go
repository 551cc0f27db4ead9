package audit

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"time"
)

// Each source of routine events may log linesPerPeriod lines per period. Further events are only
// counted, and the counts are logged every reportEvery.
const (
	linesPerPeriod = 10
	period         = time.Minute
	reportEvery    = 10 * time.Second
	maxActors      = 20 // maximum sources with an actor per period; further actors share the allowance of events without an actor
)

// source identifies the events that share one allowance of log lines. It includes the credential
// and the actor, so that a busy application does not crowd out the actions of a person.
type source struct {
	action                   Action
	limit, credential, actor string
}

type tally struct {
	written         int   // lines logged in this period
	omitted, amount int64 // events omitted since the last report, and the sum of their amounts
}

// Log is the audit log of a node. It is safe for concurrent use.
type Log struct {
	out *slog.Logger

	mu      sync.Mutex // guards the rest
	began   time.Time  // start of the current period
	actors  int
	sources map[source]*tally // bounded by maxActors, and by the number of limits
}

// New returns a Log that writes to out.
func New(out *slog.Logger) *Log { return &Log{out: out, sources: map[source]*tally{}} }

// Run periodically logs how many lines were omitted, until ctx ends. It logs a final report before
// it returns.
func (l *Log) Run(ctx context.Context) {
	tick := time.NewTicker(reportEvery)
	defer tick.Stop()
	defer l.report()
	for {
		select {
		case <-tick.C:
			l.report()
		case <-ctx.Done():
			return
		}
	}
}

// admit reports whether a routine event should be logged. If not, it counts the event as omitted.
func (l *Log) admit(s source, amount *int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.began) >= period {
		l.beginPeriod()
	}
	if s.actor != "" && l.sources[s] == nil {
		if l.actors < maxActors {
			l.actors++
		} else {
			s.actor = ""
		}
	}
	t := l.sources[s]
	if t == nil {
		t = new(tally)
		l.sources[s] = t
	}
	if t.written < linesPerPeriod {
		t.written++
		return true
	}
	t.omitted++
	if amount != nil {
		t.amount += min(*amount, math.MaxInt64-t.amount)
	}
	return false
}

// beginPeriod renews all allowances, and keeps only the sources that have something to report.
func (l *Log) beginPeriod() {
	l.began, l.actors = time.Now(), 0
	for s, t := range l.sources {
		t.written = 0
		if t.omitted == 0 {
			delete(l.sources, s)
		} else if s.actor != "" {
			l.actors++
		}
	}
}

// report logs one line for each source with omitted events.
func (l *Log) report() {
	var lines [][]any
	l.mu.Lock()
	for s, t := range l.sources {
		if t.omitted > 0 {
			args := append(appendTexts(nil, "action", s.action.name, "limit", s.limit), "amount", t.amount, "omitted", t.omitted)
			lines = append(lines, appendTexts(args, "credential", s.credential, "actor", s.actor))
			t.omitted, t.amount = 0, 0
		}
	}
	l.mu.Unlock()
	for _, args := range lines {
		l.out.Info("audit: frequent events omitted", args...)
	}
}
