package scenario

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// What a file may ask for.
const (
	maxText   = 64 << 10 // bytes
	maxRate   = 20_000
	maxKeys   = 100_000
	maxBurst  = 1000
	maxErrors = 20
)

var nameText = regexp.MustCompile(`^[a-z][a-z0-9.-]{0,30}$`)

// parser is a scenario being read. What names limits is read after those.
type parser struct {
	s     *Scenario
	lines []*line
	after []func() // what can be checked only when all lines are read
}

// Parse reads a scenario. Its error has a line for each mistake, with file, line and column.
func Parse(file, text string) (*Scenario, error) {
	if len(text) > maxText {
		return nil, fmt.Errorf("%s:1:1: the scenario is too long (maximum %d bytes)", file, maxText)
	}
	name := strings.TrimSuffix(file[strings.LastIndex(file, "/")+1:], ".txt")
	p := &parser{s: &Scenario{Name: name}}
	top := true
	for i, t := range strings.Split(text, "\n") {
		if comment, ok := strings.CutPrefix(strings.TrimSpace(t), "#"); ok && top {
			p.s.About += strings.TrimSpace(comment) + "\n"
			continue
		}
		l := split(file, i+1, t)
		if len(l.words) == 0 {
			continue
		}
		top = false
		p.line(l)
		l.done()
		p.lines = append(p.lines, l)
	}
	errs := p.errors()
	if len(errs) == 0 {
		if err := p.complete(); err != nil {
			return nil, fmt.Errorf("%s:1:1: %w", file, err)
		}
		errs = p.errors()
	}
	if len(errs) > 0 {
		return nil, errors.Join(errs[:min(len(errs), maxErrors)]...)
	}
	return p.s, nil
}

func (p *parser) errors() (errs []error) {
	for _, l := range p.lines {
		if l.err != nil {
			errs = append(errs, l.err)
		}
	}
	return errs
}

func (p *parser) line(l *line) {
	switch l.choose("lasts", "limit", "load", "at", "within", "from", "expect") {
	case "lasts":
		p.s.Lasts = l.duration("the duration of the load")
	case "limit":
		d := p.limit(l)
		if l.err == nil && slices.Contains(p.limitNames(), d.Name) {
			l.fail(l.words[1], "duplicate limit %q; use a different name", d.Name)
		}
		p.s.Limits = append(p.s.Limits, d)
	case "load":
		p.load(l)
	case "at":
		p.at(l)
	case "within":
		p.within(l)
	case "from":
		e := &Expect{from: l.duration("the start time")}
		l.must("to")
		e.to = l.duration("the end time")
		l.must("expect")
		p.expect(l, e, l.text(0, len(l.words)))
		if subject := l.choose(append(subjects, "mean")...); subject == "mean" {
			l.must("refill")
			e.find = e.meanRefill(p.nodesAndLimits(l), l.compare(percent))
		} else {
			e.find = e.always(p.moment(l, subject))
		}
	case "expect":
		e := new(Expect)
		p.expect(l, e, l.text(0, len(l.words)))
		p.ofRun(l, e)
	}
}

// place reads regions and nodes with commas between them, or *: all but others.
func (p *parser) place(l *line, others []string) (names []string) {
	w := l.next("a region, a node, a comma-separated list of them, or *")
	if l.err != nil {
		return nil
	}
	if w.text == "*" {
		names = slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return slices.Contains(others, n) })
		if len(names) == 0 {
			l.fail(w, "* matches no node here, because the line already names all nodes")
		}
		return names
	}
	for part := range strings.SplitSeq(w.text, ",") {
		of := nodesOf(part)
		if of == nil {
			l.fail(w, "unknown node or region %q; use any of %s, %s or *", part, strings.Join(regions, ", "), strings.Join(nodes, ", "))
			return nil
		}
		for _, n := range of {
			if slices.Contains(names, n) || slices.Contains(others, n) {
				l.fail(w, "%s is listed twice; name each node once", n)
			}
			names = append(names, n)
		}
	}
	return names
}

// sides reads two places with a word between them; one of the two may be *.
func (p *parser) sides(l *line, between ...string) (from []string, word string, to []string) {
	first := l.read
	all := l.accept("*")
	if !all {
		from = p.place(l, nil)
	}
	word = l.choose(between...)
	to = p.place(l, from)
	if last := l.read; all && l.err == nil {
		l.read = first
		from = p.place(l, to)
		l.read = last
	}
	return from, word, to
}

// complete looks at the scenario as a whole.
func (p *parser) complete() error {
	s := p.s
	switch {
	case s.About == "":
		return errors.New("missing comment at the top; describe what happens and what must hold")
	case s.Lasts == 0:
		return errors.New("missing duration; add a line such as: lasts 30s")
	case len(s.Limits) == 0:
		return errors.New("missing limit; add a line such as: limit burst capacity 100 rate 100/s")
	case len(s.Loads) == 0:
		return fmt.Errorf("missing load; add a line such as: load %s 300/s", s.Limits[0].Name)
	case len(s.Expects) == 0:
		return errors.New("missing expectation; add a line such as: expect laws")
	}
	slices.SortStableFunc(s.Steps, func(a, b Step) int { return cmp.Compare(a.At, b.At) })
	for _, f := range p.after {
		f()
	}
	return nil
}

// at reads what is done, or expected, at one or several times.
func (p *parser) at(l *line) {
	w := l.next("a time or a comma-separated list of times")
	var times []time.Duration
	for part := range strings.SplitSeq(w.text, ",") {
		times = append(times, l.parseDuration(w, part, "a time"))
	}
	if l.accept("expect") {
		from := l.read
		for _, t := range times {
			l.read = from
			e := &Expect{from: t, to: t}
			p.expect(l, e, fmt.Sprintf("at %v %s", t, l.text(from-1, len(l.words)))) // of several times, its own
			e.find = e.always(p.moment(l, l.choose(subjects...)))
		}
		return
	}
	from := l.read
	do := p.step(l)
	for _, t := range times {
		p.s.Steps = append(p.s.Steps, Step{At: t, Text: l.text(from, len(l.words)), Line: l.no, do: do})
	}
	p.after = append(p.after, func() {
		if slices.Max(times) >= p.s.Lasts {
			l.fail(w, "%v is after the load ends at %v; use an earlier time, or increase lasts", slices.Max(times), p.s.Lasts)
		}
	})
}
