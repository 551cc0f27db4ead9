package model_test

// These histories are like those of model_found_test.go. They settle reservations after an edit of
// their limit's key.

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestUsageAboveTheEstimateCountsUnderTheChangedKey(t *testing.T) {
	for _, key := range [][]string{{model.HashedKey}, {"org", model.HashedKey}} {
		playFound(t, 1, []model.Limit{quota("a", 20, "day", "")}, func(s scenario) {
			s.callers[0][model.HashedKey] = "sk-1"
			id := s.hold(1)
			s.reload(func(l *model.Limit) { l.Key = key })
			s.settle(id, 15)
			if len(key) == 1 {
				got, _ := s.readBucket(s.model.Lookup(*s.model.Config.Limit("a"), model.Keys{model.HashedKey: s.org}))
				if got.Used != 14 {
					s.failf("the hash of the value has used %v, want 14", got.Used)
				}
			}
			s.reload(func(l *model.Limit) { l.Key = []string{"org"} })
			s.wantUsed(1)
		})
	}
}

func TestLateSettlementStaysInASlidingWindowThatIsSetAside(t *testing.T) {
	playFound(t, 1, []model.Limit{slidingWindow(20, time.Hour)}, func(s scenario) {
		s.callers[0][model.HashedKey] = "sk-1"
		id := s.holdFor(3, 5*time.Second)
		s.pause(10 * time.Second)
		s.reload(func(l *model.Limit) { l.Key = []string{model.HashedKey} })
		s.settle(id, 3)
		s.reload(func(l *model.Limit) { l.Key = []string{"org"} })
		s.pause(time.Minute)
		s.wantUsed(3)
	})
}

func TestSettlementsAfterEditsOfTheKeyMatchModel(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 300, func(t *testing.T, seed uint64) {
		g := newHistory(seed, 1).generator
		l := pick(&g, quota("a", 20, "day", ""), quota("a", 20, "45s", ""), tokenBucket(20, perMinute(2)), slidingWindow(20, time.Hour))
		first, second := g.key(), g.key()
		l.Key = append([]string{}, first...)
		history{nodes: 1, generator: g}.playFound(t, []model.Limit{l}, func(s scenario) {
			c := s.call(3)
			c.Keys = model.Keys{}
			for name, value := range pick(&g, g.callers...) {
				if slices.Contains(first, name) {
					c.Keys[name] = value
				}
			}
			id := s.holdCall(c, 5*time.Second)
			s.pause(pick(&g, 0, 10*time.Second))
			name := pick(&g, "a", "a", "b") // a settlement waits for a missing limit
			s.reload(func(l *model.Limit) { l.Name, l.Key = name, second })
			s.settle(id, pick[int64](&g, 1, 15, 15))
			s.of(name).reload(func(l *model.Limit) { l.Name = "a" })
			auditAll(s.world, s.g)
			s.reload(func(l *model.Limit) { l.Key = first })
			auditAll(s.world, s.g)
		})
	})
}
