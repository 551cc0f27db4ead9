package redis

import (
	"bytes"
	"errors"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// outcome is the label "result" of a command.
type outcome uint8

const (
	resultOK outcome = iota
	resultError
	resultUnauthorized
	resultDenied
)

var resultLabels = [...]string{resultOK: "ok", resultError: "error", resultUnauthorized: "unauthorized", resultDenied: "denied"}

// unknownCommand is the label for every name that is not a command, so that clients cannot create
// unlimited Prometheus series.
const unknownCommand = "unknown"

// resultOf classifies a command by its reply, so that the metric reports what the client saw.
func resultOf(reply []byte) outcome {
	has := func(prefix string) bool { return strings.HasPrefix(view(reply), prefix) }
	switch {
	case has("*5\r\n:0"): // an allowed take, tested first as it is the most frequent
		return resultOK
	case has("-NOAUTH "), has("-WRONGPASS "):
		return resultUnauthorized
	case has("-"):
		return resultError
	case has("*") && isLimited(reply):
		return resultDenied
	case (has("*") || has("%")) && bytes.Contains(reply, []byte("\nallowed\r\n:0\r\n")): // a decision as a map
		return resultDenied
	}
	return resultOK
}

// isLimited reports whether an array of any length is a denial: it begins with 1, or with the empty
// ID of a reservation.
func isLimited(array []byte) bool {
	_, elements, _ := strings.Cut(view(array), "\r\n")
	return strings.HasPrefix(strings.TrimPrefix(elements, "$0\r\n\r\n"), ":1\r\n")
}

// metrics are the request metrics of one port.
type metrics struct {
	requests *prometheus.CounterVec
	counters map[series]prometheus.Counter // the expected series of the requests metric, exported from the start; read-only
	duration prometheus.Histogram
}

type series struct {
	command string
	result  outcome
}

// newMetrics registers the metrics, unless registry is nil.
func newMetrics(registry prometheus.Registerer) (*metrics, error) {
	m := &metrics{
		requests: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "openclaw_redis_requests_total",
			Help: "Commands handled on the Redis port, by command and result.",
		}, []string{"command", "result"}),
		counters: map[series]prometheus.Counter{},
		duration: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "openclaw_redis_request_duration_seconds",
			Help:    "Time from reading commands on the Redis port until their replies are ready. A batch of pipelined commands is one observation.",
			Buckets: []float64{10e-6, 25e-6, 50e-6, 100e-6, 250e-6, 500e-6, 1e-3, 2.5e-3, 10e-3, 50e-3, 250e-3, 1, 5},
		}),
	}
	expect := func(command string, results ...outcome) {
		for _, result := range results {
			s := series{command, result}
			m.counters[s] = m.counter(s)
		}
	}
	for i := range decisionCommands {
		expect(decisionCommands[i].name, resultOK, resultError, resultUnauthorized, resultDenied)
	}
	for _, name := range transactionCommands {
		expect(name, resultOK, resultError)
	}
	expect("AUTH", resultUnauthorized)
	expect("HELLO", resultUnauthorized)
	expect(unknownCommand, resultError)
	if registry == nil {
		return m, nil
	}
	return m, errors.Join(registry.Register(m.requests), registry.Register(m.duration))
}

func (m *metrics) counter(s series) prometheus.Counter {
	if c, ok := m.counters[s]; ok {
		return c
	}
	return m.requests.WithLabelValues(strings.ToLower(s.command), resultLabels[s.result])
}

// tally counts consecutive commands of one series that have not been added to its counter yet. All
// connections share the counter, so a pipeline of takes updates it once instead of once per command.
type tally struct {
	series
	n int
}

// count counts a command. It shows in the metrics before its reply is sent.
func (t *session) count(command string, result outcome) {
	if s := (series{command, result}); s != t.pending.series {
		t.publishCount()
		t.pending.series = s
	}
	t.pending.n++
}

func (t *session) publishCount() {
	if t.pending.n > 0 {
		t.metrics.counter(t.pending.series).Add(float64(t.pending.n))
		t.pending.n = 0
	}
}
