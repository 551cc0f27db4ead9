package waiting

import (
	"iter"
	"slices"
	"time"
)

// Two queues are rivals if their first jobs claim the same bucket, as the queues of two AI models
// do under one account-wide limit. Rivals are served by priority and fair share, as if they were
// one queue. However, a job may overtake another job that it does not delay, so a paused queue does
// not hold up its rivals. All methods in this file require the caller to hold mu.

// list registers q as a claimant of the buckets that its first job claims, which makes it a rival
// of their other claimants.
func (s *Service) list(q *queue) {
	for _, c := range q.head.claims {
		if slices.Contains(q.listed, c.bucket) {
			continue
		}
		if s.claimants[c.bucket] == nil {
			s.claimants[c.bucket] = map[*queue]bool{}
		}
		s.claimants[c.bucket][q] = true
		q.listed = append(q.listed, c.bucket)
	}
}

func (s *Service) unlist(q *queue) {
	for _, b := range q.listed {
		delete(s.claimants[b], q)
		if len(s.claimants[b]) == 0 {
			delete(s.claimants, b)
		}
	}
	q.listed = nil
}

// rivals visits each rival of a queue once.
func (s *Service) rivals(q *queue) iter.Seq[*queue] {
	claims := q.head.claims
	return func(yield func(*queue) bool) {
		for i, c := range claims {
			for rival := range s.claimants[c.bucket] {
				isVisited := slices.ContainsFunc(claims[:i], func(earlier claim) bool { return slices.Contains(rival.listed, earlier.bucket) })
				if rival != q && !isVisited && !yield(rival) {
					return
				}
			}
		}
	}
}

// nextOf returns the queue whose turn it is, given that the first job of q fits. It returns nil if
// the tokens have to accumulate for a rival.
func (s *Service) nextOf(q *queue, now time.Time) *queue {
	fitting, mayGo := s.rivalsAhead(q, now)
	if !mayGo {
		return nil
	}
	slices.SortFunc(fitting, func(a, b *queue) int { return a.Compare(&b.Queue) })
	for _, rival := range fitting {
		if _, mayGo := s.rivalsAhead(rival, now); mayGo && s.look(rival, now) {
			return rival
		}
	}
	return q
}

// rivalsAhead returns the rivals that are ahead of q and whose first jobs have enough tokens. mayGo
// is false if serving q would delay a rival that is ahead of it and is still waiting for tokens.
func (s *Service) rivalsAhead(q *queue, now time.Time) (fitting []*queue, mayGo bool) {
	for rival := range s.rivals(q) {
		if first := rival.First(); first != nil && first.Value != rival.head.job {
			s.look(rival, now)
		}
		if rival.Compare(&q.Queue) >= 0 {
			continue
		}
		wait := s.untilFits(rival, now)
		if wait == 0 {
			fitting = append(fitting, rival)
		} else if s.waitAfter(rival, q) >= wait {
			return nil, false
		}
	}
	return fitting, true
}

// waitAfter returns how long the first job of q would wait for the buckets that it shares with
// rival, if the first job of rival were served first.
func (s *Service) waitAfter(q, rival *queue) (wait time.Duration) {
	for _, ours := range q.head.claims {
		for _, theirs := range rival.head.claims {
			if ours.bucket == theirs.bucket {
				wait = max(wait, s.cfg.Decisions.Forecast(ours.ask, s.underWay[ours.bucket]+theirs.ask.Cost))
			}
		}
	}
	return wait
}

// takeTurn removes the first job of a queue, and advances the fair-queueing counters of the rivals
// whose first jobs have the same priority.
func (s *Service) takeTurn(q *queue) {
	priority, lead := q.First().Priority, q.Lead()
	for rival := range s.rivals(q) {
		rival.Advance(priority, lead)
	}
	q.Pop()
	q.due = time.Time{}
}
