package jwt

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/request/key"
)

const (
	judgeEvery  = 20 * time.Second
	repeatAfter = 10 * time.Minute
	minRequests = 5               // fewer requests prove nothing
	reloadGrace = 1 * time.Second // a reload applies the limits shortly before the jwt section
)

const noSection = "the active limits use claims, but this node has no jwt section, so it treats every request as one without a token; copy the newest config file to it"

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
	keyClaims   []string   // the claims in their keys
	lackingFrom time.Time  // since when they do without a jwt section; zero if there is one
	saidLacking bool

	verdict
}

// verdict is what the requests since the last change of the jwt section have shown.
type verdict struct {
	due        time.Time
	base       tally     // at the end of the last interval in which a token counted
	hasCounted bool      // a token has counted
	finding              // the current one; zero if nothing is wrong
	said       string    // the kind of the last finding that was logged
	saidAt     time.Time // and when
}

// finding is a reason why tokens do not count.
type finding struct{ kind, text string }

// SetLimits tells the Verifier the active limits.
func (v *Verifier) SetLimits(limits []crdt.Definition) {
	v.health.mu.Lock()
	defer v.health.mu.Unlock()
	v.health.isNeeded, v.health.keyClaims = false, nil
	for i := range limits {
		d := &limits[i]
		_, sources := d.KeyNames()
		for _, p := range key.Parts(key.Parse(sources)) {
			if p.Source == key.Claim {
				v.health.keyClaims = append(v.health.keyClaims, p.Field)
			}
		}
		hasClaims := slices.ContainsFunc(d.AllConditions(), func(c crdt.Condition) bool { return c.Claims != nil })
		v.health.isNeeded = v.health.isNeeded || hasClaims || v.health.keyClaims != nil
	}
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
	if v.health.text != "" {
		all = append(all, v.health.text)
	}
	return slices.Concat(s.keyProblems(), all)
}

// Tick logs a missing jwt section, and judges the requests of the last 20 s. It must be called at
// least once a second.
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
		v.judge(s, now)
	}
	h.due = now.Add(judgeEvery)
}

// judge updates the verdict. It logs a finding when it appears, unless it has just logged the same
// kind. The caller must hold health.mu.
func (v *Verifier) judge(s *state, now time.Time) {
	h, current := &v.health, v.tally()
	recent := current.minus(h.base)
	if recent.results[Valid] > 0 {
		h.base, h.hasCounted = current, true
	}
	before := h.kind
	h.finding = v.diagnose(s, recent)
	isRepeat := h.kind == before || h.kind == h.said && now.Sub(h.saidAt) < repeatAfter
	if h.kind != "" && !isRepeat {
		h.said, h.saidAt = h.kind, now
		v.log.Warn("jwt: " + h.text)
	}
}

// diagnose returns why recent tokens do not count, if they don't. Requests without a token are
// normal, so they are a reason only until the first token has counted. The caller must hold health.mu.
func (v *Verifier) diagnose(s *state, recent tally) finding {
	const advice = "; to examine one, run: openclaw-edge explain"
	valid, unknown := recent.results[Valid], recent.results[UnknownKey]
	rejected, commonest := recent.rejections()
	unusable := s.cache.firstUnusable(v.health.keyClaims)
	switch {
	case recent.foreign >= minRequests && recent.foreign > valid:
		return finding{"most foreign", "most correctly signed tokens do not count: " + v.lastForeign.Load().text}
	case rejected >= minRequests && valid == 0:
		return finding{descriptions[commonest].label, fmt.Sprintf("no token counts, most often because %v%s", commonest, advice)}
	case unknown >= minRequests && unknown >= valid:
		return finding{"most unknown", "many tokens do not count, because " + UnknownKey.String() +
			"; note that jwks_url, jwks_file and secret_env turn OpenID discovery off"}
	case unusable != "":
		return finding{"claim " + unusable,
			fmt.Sprintf("a limit is keyed by the claim %q, but no valid token has had it as a single value%s", unusable, advice)}
	case recent.foreign >= minRequests:
		return finding{"some foreign", "some correctly signed tokens do not count: " + v.lastForeign.Load().text}
	case recent.results[Absent] >= minRequests && rejected == 0 && !v.health.hasCounted:
		return finding{"absent", fmt.Sprintf("no request has had a token in %v; if users are signed in, check jwt.header or jwt.cookie, and that the proxy passes it", s.carrier)}
	}
	return finding{}
}
