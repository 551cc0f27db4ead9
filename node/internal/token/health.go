package token

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	judgeEvery  = 20 * time.Second
	minRequests = 5               // fewer requests prove nothing
	reloadGrace = 1 * time.Second // a reload applies the limits shortly before the jwt section
)

const noSection = "the active limits use claims, but this node has no jwt section, so it treats every request as one without a token; add the section to its config"

// tally counts requests by the result of their token.
type tally struct {
	results [results]uint64
	foreign uint64 // correctly signed, but for another issuer or audience
}

func (v *Verifier) tally() (t tally) {
	for i := range t.results {
		t.results[i] = v.counts[i].Load()
	}
	t.foreign = v.foreign.Load()
	return t
}

func (t tally) minus(earlier tally) tally {
	for i := range t.results {
		t.results[i] -= earlier.results[i]
	}
	t.foreign -= earlier.foreign
	return t
}

// rejections returns the number of tokens that did not count, and the most common reason.
func (t tally) rejections() (total uint64, commonest Result) {
	commonest = Valid + 1
	for result := commonest; result < results; result++ {
		total += t.results[result]
		if t.results[result] > t.results[commonest] {
			commonest = result
		}
	}
	return total, commonest
}

// health notices when tokens stop counting. No request fails then, so nobody else would.
type health struct {
	mu          sync.Mutex // guards the rest
	isNeeded    bool       // the active limits use claims
	lackingFrom time.Time  // since when they do without a jwt section; zero if there is one
	saidLacking bool

	verdict
}

// verdict is what the requests since the last change of the jwt section have shown.
type verdict struct {
	due         time.Time
	base        tally  // at the end of the last interval in which a token counted
	hasCounted  bool   // a token has counted
	saidForeign bool   // a token for another issuer or audience has been logged
	reason      Result // why tokens do not count; Unknown if they do
	problem     string // the same, as a sentence
}

// SetNeeded tells the Verifier whether the active limits use claims.
func (v *Verifier) SetNeeded(isNeeded bool) {
	v.health.mu.Lock()
	defer v.health.mu.Unlock()
	v.health.isNeeded = isNeeded
}

func (v *Verifier) resetVerdict() {
	v.health.mu.Lock()
	defer v.health.mu.Unlock()
	v.health.verdict = verdict{base: v.tally()}
}

// Problems returns the current reasons why tokens do not count, or may stop counting.
func (v *Verifier) Problems() (all []string) {
	s := v.current()
	v.health.mu.Lock()
	defer v.health.mu.Unlock()
	if s == nil && v.health.isNeeded {
		return []string{noSection}
	}
	if v.health.problem != "" {
		all = append(all, v.health.problem)
	}
	return slices.Concat(s.keyProblems(), all)
}

// Tick logs a missing jwt section, and judges the requests of the last 20 s. It must be called at least once a second.
func (v *Verifier) Tick(now time.Time) {
	s, h := v.current(), &v.health
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case s != nil || !h.isNeeded:
		h.lackingFrom, h.saidLacking = time.Time{}, false
	case h.lackingFrom.IsZero():
		h.lackingFrom = now
	case !h.saidLacking && now.Sub(h.lackingFrom) >= reloadGrace:
		h.saidLacking = true
		v.log.Warn("jwt: " + noSection)
	}
	if s == nil || now.Before(h.due) {
		return
	}
	if !h.due.IsZero() {
		v.judge(s)
	}
	h.due = now.Add(judgeEvery)
}

// judge updates the verdict, and logs a change. The caller must hold health.mu.
func (v *Verifier) judge(s *state) {
	h, current := &v.health, v.tally()
	recent := current.minus(h.base)
	if recent.results[Valid] > 0 {
		h.base, h.hasCounted = current, true
	}
	before := h.reason
	h.reason, h.problem = v.diagnose(s, recent)
	switch {
	case h.reason != before && h.problem != "":
		v.log.Warn("jwt: "+h.problem, "result", descriptions[h.reason].label)
	case h.reason != before:
		v.log.Info("jwt: tokens count again")
	case h.problem == "" && recent.foreign > 0 && !h.saidForeign:
		h.saidForeign = true
		v.log.Warn("jwt: some correctly signed tokens do not count: " + v.lastForeign.Load().text)
	}
}

// diagnose returns why the recent tokens do not count, or Unknown if nothing is wrong. Requests without a token are normal, so they are a reason only
// until the first token has counted. The caller must hold health.mu.
func (v *Verifier) diagnose(s *state, recent tally) (reason Result, problem string) {
	const advice = "; to examine one, run: openclaw-edge explain"
	rejected, commonest := recent.rejections()
	evidence := rejected
	if !v.health.hasCounted {
		evidence += recent.results[Absent]
	}
	switch {
	case evidence < minRequests:
		return Unknown, ""
	case recent.foreign > recent.results[Valid]:
		last := v.lastForeign.Load()
		return last.result, "most correctly signed tokens do not count: " + last.text
	case recent.results[Valid] > 0:
		return Unknown, ""
	case rejected > 0:
		return commonest, fmt.Sprintf("no token counts, most often because %v%s", commonest, advice)
	}
	return Absent, fmt.Sprintf("no request has had a token in %v; if users are signed in, check jwt.header or jwt.cookie, and that the proxy passes it", s.carrier)
}
