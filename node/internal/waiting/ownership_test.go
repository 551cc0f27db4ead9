package waiting

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// Nodes that disagree about the candidates choose different owners, so this rule must not change.
func TestAMemberOfUnknownVersionOwnsNoQueue(t *testing.T) {
	now := time.Now()
	view := &gossip.View{Self: "edge-1", Phase: gossip.Synced, Members: []gossip.Member{
		{Node: "edge-1", Writer: 1, Version: gossip.Version},
		{Node: "joining", Writer: 2, HeardAt: now, ProvenAt: now},
		{Node: "known", Writer: 3, HeardAt: now, ProvenAt: now, Version: gossip.Version},
	}}
	clock := refill.New(refill.Config{Lease: 3 * time.Second})
	clock.Tick(now, view)
	if !clock.State.Load().HasLinkTo("joining") {
		t.Fatal("the joining member is unreachable")
	}
	s := &Service{cfg: Config{Refill: clock, View: func() *gossip.View { return view }}}
	var names []string
	for _, m := range s.reachable() {
		names = append(names, m.Node)
	}
	if want := []string{"edge-1", "known"}; !slices.Equal(names, want) {
		t.Errorf("the candidates are %v, want %v", names, want)
	}
}
