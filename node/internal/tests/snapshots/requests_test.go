package snapshots

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/node/internal/rating"
)

// request sends one random request to a node. A node may deny or reject any of them, for example
// during a partition.
func (s *history) request(h *host) {
	key, limit, cost := org(s.rng.IntN(s.rng.IntN(customers)+1)), pick(s.rng, orgLimits...), int64(1+s.rng.IntN(12))
	if s.rng.IntN(3) == 0 {
		limit = "burst"
	}
	switch n := s.rng.IntN(100); {
	case n < 15:
		s.meter(h, user(s.rng.IntN(meterKeys)), cost)
	case n < 22:
		s.countVote(h, counted(s.rng.IntN(subjects)))
	case n < 29:
		b := rating.Ballot{Subject: debated(s.rng.IntN(subjects)), Vote: s.rng.IntN(3) - 1, Rater: user(s.rng.IntN(4)), Payer: "voter"}
		_, err := h.Rate(b)
		s.logf(h, "vote %d by %s on %s: %v", b.Vote, b.Rater, b.Subject, err)
	case n < 34:
		_, err := h.Credit(limit, key, cost)
		s.logf(h, "credit %d to %s/%s: %v", cost, limit, key, err)
	case n < 36:
		s.logf(h, "reset %s/%s: %v", limit, key, h.Reset(limit, key))
	case n < 42:
		ttl := pick(s.rng, 5*time.Second, time.Hour)
		r, err := h.Reserve(limit, key, cost, ttl)
		s.logf(h, "reserve %d of %s/%s: %q %v", cost, limit, key, r.ID, err)
		if r.ID != "" {
			s.open = append(s.open, reservation{r.ID, limit + "/" + key})
			s.expiries = append(s.expiries, time.Now().Add(ttl))
		}
	case n < 46 && len(s.open) > 0:
		r := s.open[0]
		s.open = s.open[1:]
		_, err := h.Settle(r.id, cost)
		s.logf(h, "settle %s with %d on %s: %v", r.id, cost, r.bucket, err)
	default:
		d, err := h.Take(limit, key, cost)
		s.logf(h, "take %d of %s/%s: %v %v", cost, limit, key, d.Allowed, err)
	}
}

// reservation is a reservation that has not been settled.
type reservation struct{ id, bucket string }

func (s *history) meter(h *host, key string, cost int64) {
	if d, err := h.Take("meter", key, cost); err == nil && d.Allowed {
		s.used["meter/"+key] += cost
		s.logf(h, "take %d of meter/%s", cost, key)
	}
}

func (s *history) countVote(h *host, subject string) {
	if _, err := h.Rate(rating.Ballot{Subject: subject, Vote: 1, Payer: "voter"}); err == nil {
		s.used[subject]++
		s.logf(h, "vote on %s", subject)
	}
}

// changeAccount changes the plan, the overrides or the balance of a random customer, whose buckets
// have often been evicted.
func (s *history) changeAccount(h *host) {
	key := org(s.rng.IntN(customers))
	s.noteReplan(h, key)
	s.send(h, pick(s.rng,
		"PUT /-/plans/org="+key+"?plan=free",
		"PUT /-/plans/org="+key+"?plan=pro",
		"DELETE /-/plans/org="+key,
		"PUT /-/plans/org="+key+` {"overrides":{"burst":{"refill_rate":0.05}}}`,
		"PUT /-/plans/org="+key+` {"overrides":{"slow":{"refill_rate":8,"for":"20s"}}}`,
		"POST /v1/topup/"+pick(s.rng, "monthly", "prepaid")+"/"+key+"?tokens=50",
	))
}

func (s *history) erase(h *host) {
	if s.rng.IntN(4) > 0 {
		s.send(h, "POST /-/erase/org="+org(s.rng.IntN(customers/2)))
		return
	}
	subject := debated(s.rng.IntN(subjects))
	_, err := h.RemoveRatings(subject, false)
	s.logf(h, "remove %s: %v", subject, err)
}

func (s *history) send(h *host, request string) {
	status := h.Send(request, fmt.Sprint("id-", len(s.log)))[:3]
	s.logf(h, "%s: %s", request, status)
	if status == "400" || status == "401" {
		s.t.Errorf("%s: status %s", request, status)
	}
}
