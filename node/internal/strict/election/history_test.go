package election

import (
	"slices"
	"testing"
	"time"
)

func epochOf(number uint64) Epoch {
	return Epoch{Term: Term{Number: number, Writer: 10 * number, Node: 1}}
}

func TestTheHistoryOfAnOlderNodeIsRecognized(t *testing.T) {
	own := History{Origins: []uint64{7}, Epoch: epochOf(2), Voters: []ID{1, 2, 3}, Used: true}
	for name, c := range map[string]struct {
		epoch  Epoch
		voters []ID
		same   bool
	}{
		"it repeats the epoch":       {epochOf(2), []ID{1, 2, 3}, true},
		"it has been away":           {epochOf(1), []ID{2, 3}, true},
		"it has taken over":          {epochOf(3), []ID{1, 2, 3}, true},
		"it is a stray node":         {epochOf(3), []ID{4}, false},
		"it has begun on a new disk": {epochOf(3), []ID{2}, false},
	} {
		n := New(1, 10, Saved{History: own})
		n.status.Synced = own.Epoch
		n.learn(time.Unix(1000, 0), History{Origins: []uint64{Unnamed}, Epoch: c.epoch, Voters: c.voters, Used: true})
		if s := n.Status(); (len(s.Unmerged) == 0) != c.same || !s.Informed() || !slices.Equal(s.Origins, own.Origins) {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

// The node gave up its vote, and then saw the voters leave. They may have restarted without it.
func TestAStoppedNodeWaitsForVotersThatLeftUnlessItIsRenamed(t *testing.T) {
	for stoppedAs, takesOver := range map[ID]bool{3: false, 1: true} {
		n := New(3, 30, Saved{Term: epochOf(1).Term, History: History{Origins: []uint64{7}, Epoch: epochOf(1), Voters: []ID{1, 2}}, Established: true, StoppedAs: stoppedAs})
		n.Tick(time.Unix(1000, 0), Cluster{Members: []Member{{ID: 3, Writer: 30, Votes: true}}, Left: []ID{1, 2}, CaughtUp: true, Majority: true})
		if n.Status().Fit != takesOver {
			t.Errorf("stopped as %d: fit to take over: %v", stoppedAs, !takesOver)
		}
	}
}
