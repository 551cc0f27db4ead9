package scenario

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/testnet/judge"
)

// ofRun reads what is expected of the run as a whole.
func (p *parser) ofRun(l *line, e *Expect) {
	switch l.choose("admitted/ideal", "admitted", "refused", "backup", "converged", "laws") {
	case "admitted/ideal":
		e.find = ofTally(p.anyLimit(l), l.compare(plain), func(t *judge.Tally) float64 { return t.Ratio() })
	case "admitted":
		e.find = ofTally(p.anyLimit(l), l.compare(percent), func(t *judge.Tally) float64 { return ratio(t.Admitted, t.Offered) })
	case "refused":
		e.find = ofTally(p.anyLimit(l), l.compare(percent), func(t *judge.Tally) float64 { return ratio(t.Refused, t.Ideal) })
	case "backup":
		e.find = ofTally(p.anyLimit(l), l.compare(plain), func(t *judge.Tally) float64 { return float64(t.Backup) })
	case "converged":
		l.must("within")
		e.within = l.duration("a time limit")
		l.must("of")
		from := l.read
		l.must("reconnect")
		for l.more() {
			l.next("")
		}
		if l.err == nil {
			p.resolve(l, from, e)
		}
		e.find = e.converged
	case "laws":
		e.find = lawful
	}
}

func (p *parser) anyLimit(l *line) string { return l.choose(p.limitNames()...) }

func ratio(a, b int64) float64 { return float64(a) / float64(max(1, b)) }

func ofTally(limit string, b bounds, of func(*judge.Tally) float64) func(*Result) Finding {
	return func(r *Result) Finding {
		t := r.Observed.Tallies[limit]
		f := b.judge("", of(t))
		f.Measured = fmt.Sprintf("%s (%d tokens offered, %d admitted, ideal: %d)", b.show(of(t)), t.Offered, t.Admitted, t.Ideal)
		return f
	}
}

// converged wants every node to know, in time, what anybody had taken before each heal.
func (e *Expect) converged(r *Result) Finding {
	slowest, heals := time.Duration(0), r.Observed.Heals()
	for _, step := range e.steps {
		at := r.Scenario.Steps[step].At
		heal := slices.IndexFunc(heals, func(h judge.HealFigures) bool { return h.At-r.Began >= at })
		if heal < 0 || heals[heal].Agreed == judge.Never {
			return Finding{Measured: fmt.Sprintf("not observed after %v", at)}
		}
		slowest = max(slowest, heals[heal].Agreed)
	}
	return Finding{OK: slowest <= e.within, Measured: fmt.Sprintf("after %v", slowest.Round(time.Millisecond))}
}

// lawful wants no breach, and tells of all.
func lawful(r *Result) Finding {
	v := r.Verdict
	if len(v.Breaches) == 0 {
		return Finding{OK: true, Measured: fmt.Sprintf("all invariants hold, checked %v after the load ended. Overshoot: %.0f%% of the allowed bound. Total refill of all sides: at most %.2f%% of the full rate",
			r.Settled.Round(time.Millisecond), 100*v.Overdraft, 100*v.Growth)}
	}
	var said []string
	for _, b := range v.Breaches {
		said = append(said, b.String())
	}
	return Finding{Measured: strings.Join(said, "; ")}
}
