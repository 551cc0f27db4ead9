package token

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	tokensDesc = prometheus.NewDesc("openclaw_jwt_tokens_total", "Requests whose token a limit has read, by result. Only a valid token has claims.", []string{"result"}, nil)
	keysDesc   = prometheus.NewDesc("openclaw_jwt_keys", "Keys and secrets that verify tokens.", nil, nil)
	ageDesc    = prometheus.NewDesc("openclaw_jwt_keys_age_seconds", "Time since the keys were last fetched from jwks_url, or +Inf if they never were.", nil, nil)
)

// Describe implements prometheus.Collector.
func (v *Verifier) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{tokensDesc, keysDesc, ageDesc} {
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
	if s.cfg.KeysURL == "" {
		return
	}
	age := math.Inf(1)
	if s.fetched.keys != nil {
		age = time.Since(s.fetched.At).Seconds()
	}
	ch <- prometheus.MustNewConstMetric(ageDesc, prometheus.GaugeValue, age)
}
