package config

import (
	"time"

	"github.com/openclaw/edge/crdt"
)

func (r *reader) lockout(l *limitSchema, d *crdt.Definition, path string) {
	switch {
	case l.Lockout == nil:
		return
	case len(l.Lockout) == 0 || len(l.Lockout) > crdt.MaxLockoutSteps:
		r.fail(l.position, "%s.lockout: has %d durations; use 1 to %d, such as `[1m, 10m, 1h]`", path, len(l.Lockout), crdt.MaxLockoutSteps)
		return
	case l.inFlight && l.Lockout[0].set:
		r.fail(l.Lockout[0].pos, "%s.lockout: does not apply to a concurrency limit; remove it", path)
	}
	for i, step := range l.Lockout {
		switch length := step.value.Truncate(time.Millisecond); {
		case !step.good:
			return
		case i == 0:
			d.Lockout = length
		case length < d.LockoutAfter(i-1):
			r.fail(step.pos, "%s.lockout[%d]: %s is shorter than the lockout before it; list the durations from shortest to longest", path, i, step.text)
			return
		default:
			d.LockoutMore = append(d.LockoutMore, length)
		}
	}
}
