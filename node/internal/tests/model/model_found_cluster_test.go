package model_test

// These histories are like those of model_found_test.go. In them, the nodes of a cluster have
// disagreed with each other.

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/internal/tests/model"
)

func TestSlowerRateBringsBackNoUsageAfterAnEvictionForRoom(t *testing.T) {
	for _, key := range [][]string{{"org"}, {"org", model.AddressKey}} {
		l := tokenBucket(8, perMinute(600))
		l.Key, l.MaxBuckets = key, 1
		playFound(t, 3, []model.Limit{l}, func(s scenario) {
			c := s.call(8)
			if len(key) > 1 {
				c.Keys[model.AddressKey] = "203.0.113.7"
			}
			b := s.model.Lookup(l, c.Keys)
			s.decide(s.httpTake(c), c.Request)
			s.pause(time.Second)
			for !s.findNodeWithout() {
				s.sleep(100 * time.Millisecond)
			}
			s.override(model.Size{Capacity: 8, Rate: perMinute(6)}, 0)
			s.settleDown()
			for s.at = range 3 {
				if got, _ := s.readBucket(b); got.Used != 0 {
					s.failf("the refilled bucket has used %v", got.Used)
				}
			}
		})
	}
}

// findNodeWithout makes a node the current one if it has no bucket of the limit while another node
// has one. It fails once no node has any.
func (s scenario) findNodeWithout() bool {
	var lacking []int
	for i, m := range s.cluster.members {
		if m.Limiter.Find(s.name).Held.Load() == 0 {
			lacking = append(lacking, i)
		}
	}
	if len(lacking) == len(s.cluster.members) {
		s.failf("all nodes have evicted the bucket at the same time")
	}
	if len(lacking) > 0 {
		s.at = lacking[0]
	}
	return len(lacking) > 0
}

// The refill clocks of the nodes differ by a tick. If a window starts while they are on both sides
// of a multiple of its length, they round to different steps.
func TestNodesAgreeOnAShortWindowBeforeItIsUsed(t *testing.T) {
	harness.LongStory(t)
	const window = 3 * time.Second
	// The clocks count only 30 days of a downtime, so the rest shifts the windows against them.
	afterDowntime := func(shift time.Duration, play func(s scenario)) {
		clock := tokenBucket(1, perMinute(2))
		clock.Name = "clock"
		playFound(t, 3, []model.Limit{quota("a", 20, "3s", ""), clock}, func(s scenario) {
			s.stopAll()
			s.startAllAfter(33*24*time.Hour + shift)
			play(s)
		})
	}
	var phase time.Duration
	afterDowntime(0, func(s scenario) {
		phase = (time.Duration(s.node().Limiter.Find("clock").Reading()) + untilNext(window)) % window
	})
	for shift := -40 * time.Millisecond; shift <= 40*time.Millisecond; shift += 10 * time.Millisecond {
		afterDowntime(phase+shift, func(s scenario) {
			for first := range 3 {
				s.pause(untilNext(window))
				s.at = first
				s.take(8)
				for s.at = range 3 {
					s.wantUsed(8)
				}
			}
		})
	}
}
