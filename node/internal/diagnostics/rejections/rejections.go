// Package rejections notices that callers keep failing because their configuration does not match
// the node's. Only failing requests call it.
package rejections

import (
	"regexp"
	"strings"
	"sync"
)

// A cause is reported if the window has enough rejections, spread over minSeconds. Enough is one in
// every oneIn decisions, but at least minCount and at most maxCount, so that a busy limit does not
// hide a broken one.
const (
	window     = 60 // seconds
	minSeconds = 8
	oneIn      = 20
	minCount   = 10
	maxCount   = 300
)

// exampleLasts is for how many seconds a TLS caller remains the example after its last failure. A
// finding is logged whenever its words change.
const exampleLasts = 15

// limitName keeps other text of callers out of the findings.
var limitName = regexp.MustCompile(`^[a-z0-9._-]{1,64}$`)

// Causes says why a node keeps rejecting callers. The zero value means that it does not.
type Causes struct {
	Token        bool
	UnknownLimit bool
	Limit        string    // the unknown name that most of those callers use, or ""
	TLS          TLSCaller // one of the callers that fail at TLS, or the zero value
}

// Totals counts the rejections since the start, by cause.
type Totals struct{ Token, UnknownLimit, TLS uint64 }

// TLSCaller is a caller that fails at TLS.
type TLSCaller struct{ Cause, Address string }

// series has a count for each second of the window.
type series [window]uint64

func (s *series) sum() (total uint64, seconds int) {
	for _, n := range s {
		total += n
		if n > 0 {
			seconds++
		}
	}
	return total, seconds
}

func (s *series) reaches(threshold uint64) bool {
	total, seconds := s.sum()
	return total >= threshold && seconds >= minSeconds
}

// Monitor counts rejected requests. Its zero value is ready, and it is safe for concurrent use.
type Monitor struct {
	mu                       sync.Mutex // guards the fields below
	now                      int        // the index of the current second
	tokens, unknown, decided series
	lastDecided              uint64 // the total at the previous tick; 0 if it was not read
	name                     string // the candidate of a Boyer-Moore majority vote
	lead                     int
	tls                      series
	example                  TLSCaller
	exampleAge               int // seconds since it last failed
	causes                   Causes
	totals                   Totals
}

// BadToken records a request with a missing or wrong API token.
func (m *Monitor) BadToken() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tokens[m.now]++
	m.totals.Token++
}

// UnknownLimit records a request for a limit that does not exist.
func (m *Monitor) UnknownLimit(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unknown[m.now]++
	m.totals.UnknownLimit++
	switch {
	case name == m.name:
		m.lead = min(m.lead+1, 2*minCount)
	case m.lead > 0:
		m.lead--
	default:
		m.name, m.lead = strings.Clone(name), 1
	}
}

// FailedTLS records a connection whose caller has failed at TLS.
func (m *Monitor) FailedTLS(caller TLSCaller) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.tls[m.now]++
	m.totals.TLS++
	if m.example == (TLSCaller{}) || m.example == caller || m.exampleAge >= exampleLasts {
		m.example, m.exampleAge = caller, 0
	}
}

// Tick ends a second. The function decided returns the node's total of decisions, and is called
// only while the window has a rejection.
func (m *Monitor) Tick(decided func() uint64) {
	var total uint64
	if !m.isEmpty() {
		total = decided()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lastDecided > 0 && total > m.lastDecided {
		m.decided[m.now] = total - m.lastDecided
	}
	m.lastDecided = total

	decisions, _ := m.decided.sum()
	threshold := min(max(decisions/oneIn, minCount), maxCount)
	m.causes = Causes{Token: m.tokens.reaches(threshold), UnknownLimit: m.unknown.reaches(threshold)}
	if m.causes.UnknownLimit && m.lead >= minCount && limitName.MatchString(m.name) {
		m.causes.Limit = m.name
	}
	if m.tls.reaches(threshold) {
		m.causes.TLS = m.example
	}
	m.exampleAge = min(m.exampleAge+1, exampleLasts)

	m.now = (m.now + 1) % window
	m.tokens[m.now], m.unknown[m.now] = 0, 0
	m.tls[m.now] = 0
	m.decided[m.now] = 0
	if m.unknown == (series{}) {
		m.name, m.lead = "", 0
	}
}

func (m *Monitor) isEmpty() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.tokens == series{} && m.unknown == series{} && m.tls == series{}
}

// Causes returns the result of the latest Tick.
func (m *Monitor) Causes() Causes {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.causes
}

// Totals returns the number of rejections so far.
func (m *Monitor) Totals() Totals {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.totals
}
