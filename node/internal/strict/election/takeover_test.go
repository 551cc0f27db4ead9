package election

import (
	"testing"
	"time"
)

// Node 1 has missed the last changes of the coordinator, node 2. Node 9 is unreachable, and was no voter as far as node 1 knows.
func TestAReplacedMemberIsAwaitedIfOnlyALostDiskCouldListIt(t *testing.T) {
	for _, tc := range []struct {
		voters        []ID
		keptDisk, fit bool
	}{{[]ID{1, 2}, false, false}, {[]ID{1, 2}, true, true}, {[]ID{1, 2, 3}, false, true}} {
		term, now := Term{Number: 1, Writer: 20, Node: 2}, time.Unix(1, 0)
		saved := Saved{Term: term, History: History{Origins: []uint64{20}, Epoch: Epoch{Term: term}, Voters: tc.voters, Used: true}, Established: true, Enrolled: true}
		members := []Member{{ID: 1, Writer: 1, Votes: true}, {ID: 2, Writer: 2, Votes: true}, {ID: 3, Writer: 3, Votes: true}, {ID: 9, Writer: 9, Replaced: true}}
		n := New(1, 1, saved)
		n.Tick(now, Cluster{Members: members, CaughtUp: true, Majority: true})
		n.Hear(now, members[2], Status{Saved: saved, Serial: 1}, true)
		saved.Enrolled = tc.keptDisk
		n.Hear(now, members[1], Status{Saved: saved, Serial: 1}, true)
		if n.Status().Fit != tc.fit || n.Misses(9) == tc.fit {
			t.Errorf("%+v: fit: %v, waits for the replaced member: %v", tc, n.Status().Fit, n.Misses(9))
		}
	}
}

func TestATakeoverIsAbandonedOnlyWithoutProgress(t *testing.T) {
	for _, advances := range []bool{true, false} {
		members, now := []Member{{ID: 1, Writer: 1, Votes: true}, {ID: 2, Writer: 2, Votes: true}}, time.Unix(1, 0)
		n := New(1, 1, Saved{Established: true})
		n.Tick(now, Cluster{Members: members, CaughtUp: true, Majority: true})
		for step := 1; step < 120; step++ {
			now = now.Add(Silence / 2)
			n.Hear(now, members[1], Status{Saved: n.Status().Saved, Serial: uint64(step)}, true)
			for _, c := range n.Copies() {
				n.Advanced(now, c, map[bool]int{true: step, false: step % 3}[advances]) // or it fails, and starts again
			}
		}
		if terms := n.Status().Term.Number; (terms == 1) != advances {
			t.Errorf("progress: %v, attempts in a minute: %d", advances, terms)
		}
	}
}
