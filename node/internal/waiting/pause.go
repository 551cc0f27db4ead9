package waiting

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// tellWithin is how long a pause or a report waits for other members.
const tellWithin = time.Second

var errTooManyPauses = &api.Refusal{Status: http.StatusTooManyRequests, Again: true, Reason: api.ReasonRateLimited,
	Detail: "this node has reached its maximum of 10,000 paused queues; retry when a pause has ended"}

// pauses holds the end time of each pause. Expired pauses are removed only when the map is full, so
// no timer is needed.
type pauses struct {
	until    map[uint64]time.Time // keyed by the queue's hash, which is short enough for all pauses to fit into one call
	firstEnd time.Time            // no pause ends earlier
}

func (p *pauses) left(b uint64, now time.Time) time.Duration { return max(0, p.until[b].Sub(now)) }

// extend pauses the queue with hash b for at least length. It returns the time left, or 0 if there
// are already maxPauses other pauses.
func (p *pauses) extend(b uint64, now time.Time, length time.Duration) time.Duration {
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

// learn adopts a pause that a peer has reported. It ignores an extension of up to one second, which
// message delay can explain. Otherwise a pause would grow with every message.
func (p *pauses) learn(b uint64, now time.Time, theirs time.Duration) {
	if left := p.left(b, now); theirs > 0 && (left == 0 || theirs > left+time.Second) {
		p.extend(b, now, min(theirs, MaxWait))
	}
}

// pause pauses a queue on this node only, and returns the time left.
func (s *Service) pause(b bucket, length time.Duration) time.Duration {
	s.mu.Lock()
	defer s.unlock()
	return s.pauses.extend(b.hash(), time.Now(), min(length, MaxWait))
}

// Pause holds the waiters of a request's queue for o.Wait, unless a pause already ends later. It
// returns the time left.
func (s *Service) Pause(req decision.Request, o Options) (time.Duration, error) {
	if err := o.check(); err != nil {
		return 0, err
	}
	p, err := s.prepareQueue(req, o.Limit)
	if err != nil {
		return 0, err
	}
	left := s.pause(p.queue, o.Wait)
	if left == 0 {
		return 0, errTooManyPauses
	}
	for response := range s.ask(s.reachable(), &message{Kind: kindPause, Request: &request{Queue: p.queue}, Pause: o.Wait}) {
		var theirs time.Duration
		if msgpack.Unmarshal(response, &theirs) == nil {
			left = max(left, theirs)
		}
	}
	return left, nil
}

// allPauses returns the time left of each pause.
func (s *Service) allPauses() map[uint64]time.Duration {
	s.mu.Lock()
	defer s.unlock()
	all, now := map[uint64]time.Duration{}, time.Now()
	for b, end := range s.pauses.until {
		if end.After(now) {
			all[b] = end.Sub(now)
		}
	}
	return all
}

// SaveState encodes the end of each pause, in Unix milliseconds.
func (s *Service) SaveState() []byte {
	ends, now := map[uint64]int64{}, time.Now()
	s.mu.Lock()
	for b, end := range s.pauses.until {
		if end.After(now) {
			ends[b] = end.UnixMilli()
		}
	}
	s.unlock()
	if len(ends) == 0 {
		return nil
	}
	saved, _ := json.Marshal(ends) // cannot fail for this type
	return saved
}

// LoadState continues the pauses that SaveState has encoded in an earlier run.
func (s *Service) LoadState(saved []byte) error {
	var ends map[uint64]int64
	if err := json.Unmarshal(saved, &ends); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.unlock()
	for b, end := range ends {
		if left := time.Until(time.UnixMilli(end)); left > 0 {
			s.pauses.extend(b, time.Now(), min(left, MaxWait))
		}
	}
	return nil
}

// fetchPauses copies the pauses of the other members. This node starts to grant as soon as one of
// them has responded.
func (s *Service) fetchPauses() {
	adopt := func(theirs map[uint64]time.Duration) {
		s.mu.Lock()
		defer s.unlock()
		for b, left := range theirs {
			s.pauses.learn(b, time.Now(), left)
		}
		s.hasStarted = true
	}
	for response := range s.ask(s.cfg.View().Members, &message{Kind: kindPauses}) {
		var theirs map[uint64]time.Duration
		if msgpack.Unmarshal(response, &theirs) == nil {
			adopt(theirs)
		}
	}
	adopt(nil)
}

// ask sends m to each of members except this node, and yields the responses as they arrive, for at
// most tellWithin.
func (s *Service) ask(members []gossip.Member, m *message) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		ctx, cancel := context.WithTimeout(s.calls, tellWithin)
		defer cancel()
		others := slices.DeleteFunc(slices.Clone(members), func(m gossip.Member) bool { return m.Writer == s.cfg.Writer })
		request, responses := s.requestOf(m), make(chan []byte, len(others))
		for _, to := range others {
			go func() {
				response, _ := s.call(ctx, to, request) // nil after an error
				responses <- response
			}()
		}
		for range others {
			if !yield(<-responses) {
				return
			}
		}
	}
}
