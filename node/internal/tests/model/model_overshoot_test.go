package model_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestUnusedEstimateIsRefundedFromTheOvershootOfAShortWindow(t *testing.T) {
	for _, taken := range []int64{0, 5} {
		playFound(t, 1, []model.Limit{quota("a", 100, "5s", "")}, func(s scenario) {
			s.pause(untilNext(5*time.Second) + time.Second)
			id := s.hold(20)
			s.charge(130)
			s.pause(5 * time.Second)
			s.wantUsed(50)
			if taken > 0 {
				s.take(taken)
			}
			s.settle(id, 0)
			s.wantUsed(float64(30 + taken))
		})
	}
}

func TestRefundsOnSeveralNodesShareOneOvershootAndCancelNoTake(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		l := quota("a", 100, "10s", "")
		l.Strict = nodes == 1 // the model has strict limits on one node only
		playFound(t, nodes, []model.Limit{l}, func(s scenario) {
			s.pause(untilNext(10*time.Second) + time.Second)
			var ids [3]string
			for i := range ids {
				s.at = i % nodes
				ids[i] = s.hold(20)
			}
			s.charge(70)
			s.pause(10 * time.Second)
			s.take(25)
			s.settle(s.hold(40), 15)
			for i, want := range []float64{50, 40, 40} {
				s.refund(ids[i])
				s.wantUsed(want)
			}
		})
	}
}

func TestOvershootThatWasCreditedIsNotRefundedFromLaterTakes(t *testing.T) {
	playFound(t, 1, []model.Limit{quota("a", 100, "10s", "")}, func(s scenario) {
		id := s.hold(20)
		s.charge(130)
		s.pause(10 * time.Second)
		s.credit(s.call(45), 0)
		s.take(30)
		s.refund(id)
		s.wantUsed(30)
	})
}

// TestShortWindowsMatchModel settles estimates in later windows, which have often inherited an
// overshoot. Other histories rarely do.
func TestShortWindowsMatchModel(t *testing.T) {
	seeds.Run(t, 20, func(t *testing.T, seed uint64) {
		h := history{nodes: 1 + 2*int(seed%2), seed: seed}
		h.playFound(t, []model.Limit{quota("a", 20, "3s", "")}, func(s scenario) {
			s.g.Rand = rand.New(rand.NewPCG(seed, 0))
			for range 3 {
				settleAfterOvershoot(s)
			}
		})
	})
}

func settleAfterOvershoot(s scenario) {
	s.clear()
	s.pause(time.Second)
	var ids [4]string
	for i := range ids {
		s.at = s.g.IntN(len(s.cluster.members))
		ids[i] = s.holdFor(1+s.g.Int64N(5), pick(s.g, 5*time.Second, time.Minute, time.Minute))
	}
	s.charge(10 + s.g.Int64N(40))
	s.pause(3 * time.Second)
	for range 12 {
		s.at = s.g.IntN(len(s.cluster.members))
		n := 1 + s.g.Int64N(8)
		settle := func() { s.settle(pick(s.g, ids[:]...), n/3) }
		pause := func() { s.pause(time.Duration(n) * time.Second / 4) }
		pick(s.g, settle, settle, pause, func() { s.take(n) }, func() { s.charge(3 * n) }, func() { s.credit(s.call(n), s.at) })()
		s.betweenOperations()
		s.audit()
	}
}
