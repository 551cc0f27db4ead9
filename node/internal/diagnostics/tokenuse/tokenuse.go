// Package tokenuse records the use of bearer tokens while a variable holds two, so that an operator
// can tell when the old one can be removed. It never sees a token.
package tokenuse

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Usage is the record of one token. It is safe for concurrent use. A nil Usage records nothing.
type Usage struct {
	requests atomic.Uint64
	lastUsed atomic.Int64 // Unix time in milliseconds; 0: never
}

// Count records a request that the token has authorized.
func (u *Usage) Count() {
	if u != nil {
		u.requests.Add(1)
		u.Touch()
	}
}

// Touch records a use without counting a request.
func (u *Usage) Touch() {
	if u == nil {
		return
	}
	if now := time.Now().UnixMilli(); now != u.lastUsed.Load() {
		u.lastUsed.Store(now)
	}
}

// Tracker holds the records of a node. The zero value has none. After the last call of Add, it is
// safe for concurrent use.
type Tracker struct{ variables []*variable }

type variable struct {
	kind, name string
	since      time.Time
	tokens     [2]Usage
}

// Add returns the records for the two tokens of a variable. The kind is api, read or operator.
func (t *Tracker) Add(kind, name string) (first, second *Usage) {
	v := &variable{kind: kind, name: name, since: time.Now()}
	t.variables = append(t.variables, v)
	return &v.tokens[0], &v.tokens[1]
}

// Rotation describes a variable that holds two tokens. Nodes exchange its JSON.
type Rotation struct {
	Kind       string    `json:"kind"`
	Variable   string    `json:"variable"`
	ObservedMS int64     `json:"observed_ms"` // since the node started
	IdleMS     [2]*int64 `json:"idle_ms"`     // since the last use of each token; nil: it has not been used
}

// Rotations describes all variables.
func (t *Tracker) Rotations() (all []Rotation) {
	for _, v := range t.variables {
		r := Rotation{Kind: v.kind, Variable: v.name, ObservedMS: time.Since(v.since).Milliseconds()}
		for i := range v.tokens {
			if at := v.tokens[i].lastUsed.Load(); at != 0 {
				r.IdleMS[i] = new(max(0, time.Now().UnixMilli()-at))
			}
		}
		all = append(all, r)
	}
	return all
}

var requestsDesc = prometheus.NewDesc("openclaw_callers_token_requests_total",
	"Requests that each token has authorized, while its variable holds two. The kind is api, read or operator, and the position in the variable is 1 or 2.",
	[]string{"kind", "position"}, nil)

// Describe implements prometheus.Collector.
func (*Tracker) Describe(descs chan<- *prometheus.Desc) { descs <- requestsDesc }

// Collect implements prometheus.Collector.
func (t *Tracker) Collect(metrics chan<- prometheus.Metric) {
	for _, v := range t.variables {
		for i := range v.tokens {
			n := float64(v.tokens[i].requests.Load())
			metrics <- prometheus.MustNewConstMetric(requestsDesc, prometheus.CounterValue, n, v.kind, strconv.Itoa(i+1))
		}
	}
}
