package observe

import (
	"fmt"
	"slices"
	"time"
)

const warnEvery = time.Minute

// warnings counts problems, and prints each kind at most once in warnEvery. Kinds come from this
// package and the node's config, never from the log.
type warnings struct {
	print    func(string)
	problems []problem
}

type problem struct {
	kind, detail string // the detail is that of the latest occurrence
	count        int    // since printedAt
	printedAt    time.Time
}

func (w *warnings) add(kind, detail string, count int) {
	i := slices.IndexFunc(w.problems, func(p problem) bool { return p.kind == kind })
	if i < 0 {
		i = len(w.problems)
		w.problems = append(w.problems, problem{kind: kind})
	}
	w.problems[i].detail = detail
	w.problems[i].count += count
}

func (w *warnings) printDue(now time.Time) {
	for i := range w.problems {
		p := &w.problems[i]
		if p.count == 0 || now.Sub(p.printedAt) < warnEvery {
			continue
		}
		message := fmt.Sprintf("%s (%d)", p.kind, p.count)
		if p.detail != "" {
			message += ": " + p.detail
		}
		w.print(message)
		p.count, p.printedAt = 0, now
	}
}

// flush prints what the rate limit has held back.
func (w *warnings) flush() { w.printDue(time.Now().Add(warnEvery)) }
