package peerapi

import (
	"testing"

	"github.com/openclaw/edge/gossip"
)

func TestEachAssumptionHasItsOwnOlderMembers(t *testing.T) {
	const since = 5
	for _, c := range []struct {
		name    string
		version int
		known   bool
		want    [4]bool // with AssumeOlder, AssumeUnchanged, AssumeNewer and IgnoreZero
	}{
		{"upgraded", since, true, [4]bool{true, true, true, true}},
		{"restart of an upgraded member", since, false, [4]bool{true, true, true, true}},
		{"older", since - 1, true, [4]bool{false, false, false, false}},
		{"first release", 0, true, [4]bool{false, false, false, true}},
		{"restart of an older member", since - 1, false, [4]bool{false, false, true, false}},
		{"new member", 0, false, [4]bool{false, true, true, true}},
	} {
		members := []gossip.Member{{Version: gossip.Version}, {Version: c.version}}
		known := func(gossip.Member) bool { return c.known }
		var got [4]bool
		for i, isOlder := range []Assumption{AssumeOlder, AssumeUnchanged(known), AssumeNewer(known), IgnoreZero} {
			got[i] = AllSupport(members, since, isOlder)
		}
		if got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, got, c.want)
		}
	}
}

func TestAllSupportDoesNotAllocate(t *testing.T) {
	members := []gossip.Member{{Node: "a", Version: gossip.Version}, {Node: "b"}}
	allocations := testing.AllocsPerRun(10, func() {
		isLast := func(m gossip.Member) bool { return m.Node == members[len(members)-1].Node }
		if AllSupport(members, PlansSince, Among(isLast, AssumeUnchanged(isLast))) {
			t.Error("the older member is ignored")
		}
	})
	if allocations > 0 {
		t.Errorf("%v allocations", allocations)
	}
}
