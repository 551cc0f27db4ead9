package snapshot

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/internal/cause"
	"github.com/openclaw/edge/persist/segment"
)

func TestLoadWaitsForAStoreThatIsLoading(t *testing.T) {
	for name, c := range map[string]struct {
		err           error
		lasts, within time.Duration
		hasDisk, read bool
	}{
		"empty node":       {err: cause.ErrLoading, lasts: 20 * time.Second, within: 21 * time.Second, read: true},
		"endless load":     {err: cause.ErrLoading, lasts: time.Hour, within: LoadPatience},
		"node with a disk": {err: cause.ErrLoading, lasts: time.Second, hasDisk: true},
		"store is down":    {err: errDown, lasts: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				redis, y, begin := newMemory("redis", 0), newToy(toySegments), time.Now()
				stored(t, redis, segment.Segment{Name: "00", Node: "b", Writer: 7, Sequence: 3}, `{"x":3}`)
				redis.fault = func(string, int) fault {
					switch since := time.Since(begin); {
					case since >= c.lasts:
						return fault{}
					case since > 5*time.Second:
						return fault{err: redis.down(persist.Unknown)}
					}
					return fault{err: &persist.Error{Err: c.err}}
				}
				_, err := mustNew(t, toyConfig(y, redis, nil, nil)).Load(t.Context(), t.Context(), func() bool { return !c.hasDisk })
				if took := time.Since(begin); (err == nil) != c.read || (len(y.content()) > 0) != c.read || took > c.within {
					t.Errorf("after %v: %v, %v", took, y.content(), err)
				}
			})
		})
	}
}

func TestAStoreThatWasNotCalledIsUnreadButNotFailing(t *testing.T) {
	kv := newMemory("kv", time.Minute)
	kv.fault = func(string, int) fault { return fault{err: &persist.Error{Err: cause.ErrNotJoined}} }
	cfg := toyConfig(newToy(toySegments), kv, nil, nil)
	cfg.Observe = func(_, op, result string, _ time.Duration) { t.Errorf("counted a %s as %s", op, result) }
	m := mustNew(t, cfg)
	_, err := m.Load(t.Context(), t.Context(), func() bool { return true })
	if s := m.Stats(); err == nil || s.Stores[0].Failing || len(s.Unread) != 1 {
		t.Errorf("%v, %+v", err, s)
	}
}
