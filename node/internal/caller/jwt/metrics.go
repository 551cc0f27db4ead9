package jwt

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	tokensDesc = prometheus.NewDesc("openclaw_jwt_tokens_total",
		"Requests whose token a limit has read, by result. Only a valid token has claims.",
		[]string{"result"}, nil)
	foreignDesc = prometheus.NewDesc("openclaw_jwt_foreign_tokens_total",
		"Requests whose token is correctly signed and has not expired, but has another issuer or audience.", nil, nil)
	keysDesc = prometheus.NewDesc("openclaw_jwt_keys", "Keys and secrets that verify tokens.", nil, nil)
	ageDesc  = prometheus.NewDesc("openclaw_jwt_keys_age_seconds",
		"Time since the oldest keys were fetched from jwks_url or by discovery, or +Inf if some never were.", nil, nil)
)

// Describe implements prometheus.Collector.
func (v *Verifier) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{tokensDesc, foreignDesc, keysDesc, ageDesc} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (v *Verifier) Collect(ch chan<- prometheus.Metric) {
	s := v.current()
	if s == nil {
		return
	}
	for result := Valid; result < results; result++ {
		ch <- prometheus.MustNewConstMetric(tokensDesc, prometheus.CounterValue, float64(v.counts[result].Load()), descriptions[result].label)
	}
	ch <- prometheus.MustNewConstMetric(keysDesc, prometheus.GaugeValue, float64(len(s.keys)))
	ch <- prometheus.MustNewConstMetric(foreignDesc, prometheus.CounterValue, float64(v.foreign.Load()))
	if len(s.sources) == 0 {
		return
	}
	age := 0.0
	for _, from := range s.sources {
		age = max(age, time.Since(from.At).Seconds())
		if from.keys == nil {
			age = math.Inf(1)
		}
	}
	ch <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, age)
}
