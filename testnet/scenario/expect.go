package scenario

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// within reads an expectation that has to come true some time after each of its steps.
func (p *parser) within(l *line) {
	e := &Expect{within: l.duration("a time limit")}
	l.must("of")
	from := l.read
	for first := true; first || l.peek() != "expect"; first = false {
		if l.next(`the first words of a step, such as disconnect, followed by "expect"`); l.err != nil {
			return
		}
	}
	p.resolve(l, from, e)
	l.must("expect")
	p.expect(l, e, l.text(0, len(l.words)))
	e.find = e.soon(p.moment(l, l.choose(subjects...)))
}

// resolve finds the steps that an expectation is about, from how they begin; once all steps are
// known and in order.
func (p *parser) resolve(l *line, from int, e *Expect) {
	prefix := l.text(from, l.read)
	p.after = append(p.after, func() {
		var beginnings []string
		for i, step := range p.s.Steps {
			if strings.HasPrefix(step.Text+" ", prefix+" ") {
				e.steps = append(e.steps, i)
			}
			if !slices.Contains(beginnings, step.Text) {
				beginnings = append(beginnings, step.Text)
			}
		}
		if len(e.steps) == 0 {
			l.fail(l.words[from], "no step begins with %q; use the first words of one of the steps: %s", prefix, strings.Join(beginnings, ", "))
		}
	})
}

// expect adds an expectation, of which the line says more.
func (p *parser) expect(l *line, e *Expect, text string) {
	e.Text, e.Line = text, l.no
	p.s.Expects = append(p.s.Expects, e)
	p.after = append(p.after, func() {
		if e.to > p.s.Lasts || e.from > e.to {
			l.fail(l.words[0], "the load lasts %v; use times within that range, the earlier one first", p.s.Lasts)
		}
	})
}

// bounds is what a figure is held against, both ends included.
type bounds struct {
	least, most float64
	unit
}

// judge holds the figure x of a node against the bounds.
func (b bounds) judge(node string, x float64) Finding {
	margin := min(x-b.least, b.most-x)
	return Finding{margin >= 0, b.show(x) + " on " + node, margin}
}

// unit is how a figure is written and read.
type unit struct {
	read func(l *line) float64
	show func(x float64) string
}

var (
	percent = unit{
		func(l *line) float64 {
			w := l.next("a percentage, such as 20%")
			text, ok := strings.CutSuffix(w.text, "%")
			if !ok {
				l.fail(w, "%q; expected a percentage, such as 20%%", w.text)
			}
			return l.parseNumber(w, text, "a percentage, such as 20%") / 100
		},
		func(x float64) string { return fmt.Sprintf("%.4g%%", 100*x) },
	}
	plain = unit{
		func(l *line) float64 { return l.number("a number") },
		func(x float64) string { return fmt.Sprintf("%.5g", x) },
	}
	seconds = unit{
		func(l *line) float64 { return l.offset("a time").Seconds() },
		func(x float64) string {
			return time.Duration(x * float64(time.Second)).Round(time.Millisecond).String()
		},
	}
)

// compare reads an operator and its numbers.
func (l *line) compare(u unit) bounds {
	op := l.choose("<", "<=", "=", ">", ">=", "between")
	x := u.read(l)
	b := bounds{math.Inf(-1), math.Inf(1), u}
	switch op {
	case "<":
		b.most = math.Nextafter(x, math.Inf(-1))
	case "<=":
		b.most = x
	case "=":
		b.least, b.most = x, x
	case ">":
		b.least = math.Nextafter(x, math.Inf(1))
	case ">=":
		b.least = x
	case "between":
		l.must("and")
		if b.least, b.most = x, u.read(l); l.err == nil && b.most < x {
			l.fail(l.words[l.read-1], "the lower number must come first; use between %s and %s", u.show(b.most), u.show(x))
		}
	}
	return b
}
