package waiting

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/limiter"
)

// pauseWithin is how long Pause waits for the other members.
const pauseWithin = time.Second

var errTooManyPauses = &api.Refusal{Status: http.StatusTooManyRequests, Again: true, Reason: api.ReasonRateLimited,
	Detail: "this node has reached its maximum of 10,000 paused queues; retry when a pause has ended"}

// pauses holds the end of each pause. Ended ones are removed only to make room, so they need no timer.
type pauses struct {
	until    map[bucket]time.Time
	firstEnd time.Time // no pause ends earlier
}

func (p *pauses) left(b bucket, now time.Time) time.Duration { return max(0, p.until[b].Sub(now)) }

// extend returns the time left, or 0 if there is no room.
func (p *pauses) extend(b bucket, now time.Time, length time.Duration) time.Duration {
	if len(p.until) >= maxPauses && !now.Before(p.firstEnd) {
		p.firstEnd = now.Add(MaxWait)
		for other, end := range p.until {
			if !end.After(now) {
				delete(p.until, other)
			} else if end.Before(p.firstEnd) {
				p.firstEnd = end
			}
		}
	}
	if _, known := p.until[b]; !known && len(p.until) >= maxPauses {
		return 0
	}
	length = max(length, p.left(b, now))
	if p.until[b] = now.Add(length); p.until[b].Before(p.firstEnd) {
		p.firstEnd = p.until[b]
	}
	return length
}

// pause is Pause on this node alone. Caller holds mu.
func (s *Service) pause(b bucket, length time.Duration) time.Duration {
	return s.pauses.extend(b, time.Now(), min(length, MaxWait))
}

// Pause holds the waiters of a request's queue for o.Wait, unless a pause already ends later. It returns the time left.
func (s *Service) Pause(req decision.Request, o Options) (time.Duration, error) {
	if err := o.check(); err != nil {
		return 0, err
	}
	req.Op, req.Missing = decision.Take, decision.MissingIsZero
	if slices.ContainsFunc(s.cfg.Decisions.Limits(&req), func(l *limiter.Limit) bool { return l.InFlight }) {
		req.Op = decision.Reserve
	}
	p, err := s.prepare(req, o.Limit)
	if err != nil {
		return 0, err
	}
	b := bucketOf(p.ask())
	s.mu.Lock()
	left := s.pause(b, o.Wait)
	if s.unlock(); left == 0 {
		return 0, errTooManyPauses
	}
	ctx, cancel := context.WithTimeout(s.calls, pauseWithin)
	defer cancel()
	call := append(s.envelope(), encode(&message{Kind: kindPause, Request: &request{Queue: b}, Pause: o.Wait})...)
	members := s.reachable()
	theirs := make([]time.Duration, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		if m.Writer != s.cfg.Writer {
			calls.Go(func() {
				if response, err := s.cfg.Call(ctx, m, call); err == nil {
					_ = msgpack.Unmarshal(response, &theirs[i]) // a node that is stopping sends nothing
				}
			})
		}
	}
	calls.Wait()
	return slices.Max(append(theirs, left)), nil
}
