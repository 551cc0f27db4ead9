package waiting

import (
	"testing"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// Nodes that disagree about isMixed choose different owners, so these results are those of released
// nodes.
func TestOwnersAreChosenLikeOnReleasedNodes(t *testing.T) {
	for version, want := range map[int]bool{0: false, 1: true, peerapi.QueuesSince: true, peerapi.QueueRelaysSince: false} {
		view := &gossip.View{Members: []gossip.Member{{Node: "edge-2", Version: version}}}
		s := &Service{cfg: Config{View: func() *gossip.View { return view }}}
		if got := s.isMixed(); got != want {
			t.Errorf("with a member of version %d, isMixed is %v", version, got)
		}
	}
}
