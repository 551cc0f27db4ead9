package election

import (
	"testing"
	"time"
)

// The coordinator has restarted as a non-voter, so the voters still list it. Its name sorts first, and it reaches an informed majority.
func TestANonVoterNeverTakesOver(t *testing.T) {
	term, now := Term{Number: 1, Writer: 9, Node: 1}, time.Unix(1000, 0)
	saved := Saved{Term: term, History: History{Origins: []uint64{9}, Epoch: Epoch{Term: term}, Voters: []ID{1, 2, 3}}, Established: true}
	for _, nonVoter := range []bool{false, true} {
		members := []Member{{ID: 1, Writer: 10, Votes: !nonVoter}, {ID: 2, Writer: 20, Votes: true}, {ID: 3, Writer: 30, Votes: true}}
		n := New(1, 10, saved)
		n.Tick(now, Cluster{Members: members, CaughtUp: true, Majority: true, NonVoter: nonVoter})
		for _, m := range members[1:] {
			n.Hear(now, m, Status{Saved: saved, Serial: 1, Synced: saved.Epoch}, true)
		}
		if tookOver := n.Status().Term != term; tookOver == nonVoter {
			t.Errorf("non-voter: %v, took over: %v", nonVoter, tookOver)
		}
	}
}
