package sim_test

import (
	"testing"
	"time"
)

func TestADeadFourthNodeLosesItsVote(t *testing.T) {
	playFleet(t, 4, func(f *fleet) {
		all := f.Machines
		f.mustRedeem(all[3], "ann")
		f.kill(all[3])
		f.sleep(30 * time.Second)
		f.want(all[:3], 4, all[:3]...)
		f.kill(all[0])
		f.sleep(10 * time.Second)
		f.want(all[1:3], 4, all[:3]...)
		f.mustRedeem(all[1], "bob")
		f.start(all[0])
		f.start(all[3])
		f.sleep(20 * time.Second)
		f.want(all, 4, all...)
		f.mustTake(all[3], "offer", "ann", 1, false)
		f.mustTake(all[3], "offer", "bob", 1, false)
	})
}

// Four nodes split into two pairs. The first pair counts as the majority for ordinary limits, and
// may take the others' refill votes away. Each pair still holds half of the votes for strict
// limits, so neither may decide strict requests.
func TestADemotionInAnEvenSplitDecidesNothing(t *testing.T) {
	playFleet(t, 4, func(f *fleet) {
		all := f.Machines
		f.Cut(all[:2], all[2:])
		f.sleep(time.Minute)
		if share := speed(all[0], "share") + speed(all[2], "share"); share != 1 || f.decides(all[0]) || f.decides(all[2]) {
			t.Errorf("the shares add up to %v, or a pair decides: %v", share, standing(f.Cluster))
		}
		f.recover()
		f.sleep(15 * time.Second)
		f.want(all, 4, all...)
	})
}

func TestAllRestartWithoutADemotedMember(t *testing.T) {
	playFleet(t, 4, func(f *fleet) {
		rest := f.Machines[:3]
		f.kill(f.Machines[3])
		f.sleep(30 * time.Second)
		for _, clean := range []bool{false, true} {
			for _, m := range rest {
				if !clean {
					f.kill(m)
				}
				f.stop(m)
			}
			for _, m := range rest {
				f.start(m)
			}
			f.recover()
			f.sleep(15 * time.Second)
			f.want(rest, 4, rest...)
		}
	})
}
