package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// Each segment has one owner among those that reach each other, and a loss moves only the
// segments of the lost.
func TestASegmentHasOneOwner(t *testing.T) {
	names := []string{"a", "b", "c", "d", "e"}
	owners := func(up ...int) (of [64]string) {
		for _, self := range up {
			v := &gossip.View{Self: names[self]}
			a := &refill.Authority{}
			for i, name := range names {
				v.Members = append(v.Members, gossip.Member{Node: name})
				if slices.Contains(up, i) {
					a.Reach.Add(i)
				}
			}
			for i := range of {
				segment := fmt.Sprintf("%02d", i)
				o := owner(v, a, segment)
				if of[i] != "" && of[i] != o {
					t.Fatalf("%s and another disagree on which node owns %s", names[self], segment)
				}
				of[i] = o
			}
		}
		return of
	}
	all, four := owners(0, 1, 2, 3, 4), owners(0, 1, 2, 4)
	share := map[string]int{}
	for i := range all {
		share[all[i]]++
		if all[i] != "d" && four[i] != all[i] || four[i] == "d" {
			t.Errorf("segment %d: %s's, without d %s's", i, all[i], four[i])
		}
	}
	for _, name := range names {
		if share[name] < 4 {
			t.Errorf("%s owns %d of %d segments", name, share[name], len(all))
		}
	}
	if alone := owners(2); slices.Contains(alone[:], "a") || alone[0] != "c" {
		t.Errorf("alone: %v", alone)
	}
}

// During an upgrade, the newer nodes write all segments: the others may not know all that belongs into them.
func TestOlderNodesOwnNoSegments(t *testing.T) {
	v := &gossip.View{Members: []gossip.Member{{Node: "a", Version: gossip.Version}, {Node: "b", Version: gossip.Version - 1}, {Node: "c", Version: gossip.Version + 1}}}
	var three, two refill.Authority
	for i := range 3 {
		three.Reach.Add(i)
		if i < 2 {
			two.Reach.Add(i)
		}
	}
	for i := range 64 {
		segment := fmt.Sprint(i)
		v.Self = "a"
		if later, equal := owner(v, &three, segment), owner(v, &two, segment); later != "c" || equal != "a" {
			t.Fatalf("segment %d: %s's with a later version there, and %s's without", i, later, equal)
		}
	}
}

// Otherwise each start and stop of a non-voter would move segments, which their new owners write again.
func TestNonVotersOwnSegmentsOnlyIfNoVoterDoes(t *testing.T) {
	for name, c := range map[string]struct {
		voter, sidecar int // versions
		cut            bool
		want           []string
	}{
		"connected":      {voter: 15, sidecar: 15, want: []string{"voter"}},
		"partitioned":    {voter: 15, sidecar: 15, cut: true, want: []string{"sidecar"}},
		"an older voter": {voter: 14, sidecar: 15, want: []string{"sidecar"}},
	} {
		v := &gossip.View{Self: "sidecar", Members: []gossip.Member{{Node: "sidecar", NonVoter: true, Version: c.sidecar}, {Node: "voter", Version: c.voter}}}
		var a refill.Authority
		if !c.cut {
			a.Reach.Add(1)
		}
		var owners []string
		for i := range 64 {
			owners = append(owners, owner(v, &a, fmt.Sprint(i)))
		}
		slices.Sort(owners)
		if owners = slices.Compact(owners); !slices.Equal(owners, c.want) {
			t.Errorf("%s: owners %q, want %q", name, owners, c.want)
		}
	}
}
