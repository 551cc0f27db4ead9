package model_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// maxVaguePercent is the highest allowed percentage of decisions that the model cannot predict, and
// of usage checks in which it does not know the amount.
const maxVaguePercent = 5

// leastReached is how often the default histories must reach each feature.
var leastReached = map[model.Feature]int{
	model.OverflowUsed:       15,
	model.OverrideEndsAbove:  15,
	model.OverrideEndsLocked: 10,
	model.SweepAfterReset:    10,
	model.EditDuringLockout:  30,
	model.LockoutShortened:   10,
	model.WindowShortened:    10,
	model.WindowEdited:       20,
	model.WindowTakenOver:    5,
	model.ShortWindowStopped: 15,
}

// share counts comparisons, and those comparisons in which the model had no definite answer.
type share struct{ vague, all int }

func (s *share) add(vague bool) {
	s.all++
	if vague {
		s.vague++
	}
}

func (s share) plus(o share) share { return share{s.vague + o.vague, s.all + o.all} }

func (s share) exceeds(percent int) bool { return s.all == 0 || s.vague*100 > s.all*percent }

func (s share) String() string {
	return fmt.Sprintf("%d of %d (%.1f%%)", s.vague, s.all, 100*float64(s.vague)/float64(max(1, s.all)))
}

type precision struct{ verdicts, amounts, quotaWaits share }

// summary adds up the histories that have passed.
type summary struct {
	mu sync.Mutex // guards all fields while histories run
	model.Tally
	precision
	histories int
}

func (s *summary) add(w *world) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.histories++
	s.precision = precision{s.verdicts.plus(w.precision.verdicts), s.amounts.plus(w.precision.amounts), s.quotaWaits.plus(w.precision.quotaWaits)}
	for f, n := range w.model.Tally.Reached {
		s.Reached[f] += n
	}
	for l, n := range w.model.Tally.Tolerated {
		s.Tolerated[l] += n
	}
}

func (s *summary) String() string {
	text := fmt.Sprintf("%d histories\ndecisions with an unsure verdict: %v\nusage checks that ignore the amount: %v\nwaits for a quota that lack a bound: %v\n",
		s.histories, s.verdicts, s.amounts, s.quotaWaits)
	for _, f := range slices.Sorted(maps.Keys(leastReached)) {
		text += fmt.Sprintf("%s: %d\n", f, s.Reached[f])
	}
	return fmt.Sprint(text, "tolerances: ", s.Tolerated)
}

func (s *summary) check(t *testing.T, leastReached map[model.Feature]int) {
	if s.verdicts.exceeds(maxVaguePercent) {
		t.Errorf("%v decisions have an unsure verdict, want at most %d%%", s.verdicts, maxVaguePercent)
	}
	if s.amounts.exceeds(maxVaguePercent) {
		t.Errorf("%v usage checks ignore the amount, want at most %d%%", s.amounts, maxVaguePercent)
	}
	if s.quotaWaits.exceeds(0) {
		t.Errorf("%v waits for a quota lack a bound, want none", s.quotaWaits)
	}
	for f, least := range leastReached {
		if s.Reached[f] < least {
			t.Errorf("%s only %d times, want at least %d", f, s.Reached[f], least)
		}
	}
}

func TestTolerancesCiteTheManual(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile(filepath.Join(nodeDir, "..", path))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	caveats := read("cmd/openclaw-edge/docs/caveats.md")
	entries := caveats
	for _, page := range []string{"decisions", "accounts", "reservations", "queues", "ratings"} {
		entries += read("cmd/openclaw-edge/docs/reference/http-" + page + ".md")
	}
	// The rare cases are in the sections that the caveats link to.
	for _, link := range regexp.MustCompile(`\(\.\./\.\./\.\./([\w/]+/DESIGN\.md)#limits\)`).FindAllStringSubmatch(caveats, -1) {
		_, section, _ := strings.Cut(read(link[1]), "\n## Limits\n")
		section, _, _ = strings.Cut(section, "\n## ")
		entries += section
	}
	for name, id := range model.Citations {
		items := strings.Count(entries, "\n- **"+id+". ")
		rows := strings.Count(entries, "\n| "+id+" |")
		anchors := strings.Count(entries, `<a id="`+strings.ToLower(id)+`">`)
		if n := items + rows + anchors; n != 1 {
			t.Errorf("%d entries with the ID %s in http-*.md, caveats.md and the sections that it links to; if that is fixed, remove the tolerance %s", n, id, name)
		}
	}
}
