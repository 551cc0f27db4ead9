package model

import "time"

// stepMemory is how long the lockouts of a key are counted after the last one has ended.
const stepMemory = 24 * time.Hour

// Steps bounds the number of a key's earlier lockouts. The number is at least Least until the time
// From, and at most Most until the time By, after which it is 0.
type Steps struct {
	Least, Most int
	From, By    time.Time
}

// At returns the bounds at a time.
func (s Steps) At(now time.Time) (least, most int) {
	if now.Before(s.From) {
		least = s.Least
	}
	if now.Before(s.By) {
		most = s.Most
	}
	return least, most
}

// join returns the count of lockouts for a key that two nodes have locked out at the same moment.
// The two counts are not added.
func (s Steps) join(o Steps, now time.Time) Steps {
	least, most := s.At(now)
	otherLeast, otherMost := o.At(now)
	return Steps{max(least, otherLeast), max(most, otherMost), latest(s.From, o.From), latest(s.By, o.By)}
}

// mayBeLost returns s without its lower bound, for when nodes may have forgotten the earlier lockouts.
func (s Steps) mayBeLost() Steps { return Steps{Most: s.Most, By: s.By} }

// lockoutAfter returns the duration of a lockout that follows the given number of earlier lockouts.
func (l Limit) lockoutAfter(steps int) time.Duration {
	all := append([]time.Duration{l.Lockout}, l.LockoutMore...)
	return all[min(steps, len(all)-1)]
}

func (l Limit) longestLockout() time.Duration { return l.lockoutAfter(len(l.LockoutMore)) }

// stepsAfter returns the key's count of lockouts after a denial that may have started one, or
// certainly has if the parameter sure is true. Lockouts are only counted if the limit has a list of
// lockout durations.
func (m *Model) stepsAfter(v Verdict, sure bool) Steps {
	s := v.Lock.Steps
	if len(v.Limit.LockoutMore) == 0 {
		return s
	}
	least, most := s.At(m.Now)
	s.Most, s.By = most+1, latest(s.By, m.Now.Add(v.Limit.lockoutAfter(most)+stepMemory+2*lockTolerance))
	if sure && (v.Limit.MaxBuckets == 0 || !m.Tolerates(StepRoom)) { // near max_buckets, nodes may forget earlier lockouts
		s.Least, s.From = least+1, m.Now.Add(v.Limit.lockoutAfter(least)+stepMemory-lockTolerance)
	}
	return s
}

// mayLoseSteps records that an edit may have made a limit forget how often its keys were locked out.
func (m *Model) mayLoseSteps(l Limit, why Limitation) {
	for id, lock := range m.locks {
		if id.Limit == l.Name && lock.Steps.Least > 0 && m.Tolerates(why) {
			lock.Steps = lock.Steps.mayBeLost()
			m.locks[id] = lock
		}
	}
}
