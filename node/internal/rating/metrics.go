package rating

import "github.com/prometheus/client_golang/prometheus"

var (
	descSubjects = prometheus.NewDesc("openclaw_ratings_subjects", "Number of rated subjects. A cluster stores at most 2 million.", nil, nil)
	descVotes    = prometheus.NewDesc("openclaw_ratings_votes", "Number of stored votes that have a rater or an Idempotency-Key, including withdrawn votes.", nil, nil)
	descRequests = prometheus.NewDesc("openclaw_ratings_requests_total", "Requests to rate a subject, by result.", []string{"result"}, nil)
	descRefused  = prometheus.NewDesc("openclaw_ratings_refused_votes_total", "Votes from peers and stores that this node rejected, by reason.", []string{"reason"}, nil)
)

// Collect tells what the table of ratings counts.
func (r *Ratings) Collect(gauge, counter func(d *prometheus.Desc, v float64, labels ...string)) {
	r.pages.Lock()
	subjects, votes := r.rated(), r.votes
	r.pages.Unlock()
	gauge(descSubjects, float64(subjects))
	gauge(descVotes, float64(votes))
	counter(descRequests, float64(r.counts.counted.Load()), "counted")
	counter(descRequests, float64(r.counts.unchanged.Load()), "unchanged")
	counter(descRequests, float64(r.counts.limited.Load()), "limited")
	counter(descRequests, float64(r.counts.full.Load()), "full")
	counter(descRefused, float64(r.counts.early.Load()), "clock")
	counter(descRefused, float64(r.counts.noMemory.Load()), "memory")
}
