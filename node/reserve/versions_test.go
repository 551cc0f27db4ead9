package reserve

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/limiter"
)

func (n *node) setPeer(m gossip.Member) {
	n.Reservations.View = func() *gossip.View {
		return &gossip.View{Self: "edge-1", Members: []gossip.Member{{Node: "edge-1", Version: gossip.Version}, m}}
	}
}

// A member of unknown version may be older, and would then misread what this node writes.
func TestNewFormatsWaitForAMemberOfUnknownVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		chain, strict := chainNode(t), newTestLeader(t)
		for _, version := range []int{0, gossip.Version} {
			chain.setPeer(gossip.Member{Node: "edge-2", Version: version})
			strict.setPeer(gossip.Member{Node: "edge-2", Version: version})
			id := strict.newID(1, 2)
			for format, isUsed := range map[string]bool{
				"overflow marks":   chain.marksOverflow(),
				"confirmed splits": chain.splitsByConfirmed(chain.Find("bench")),
				"tagged IDs":       strict.tagIfOrdinary(id, "", "ordinary") != id,
			} {
				if isUsed != (version > 0) {
					t.Errorf("with a member of version %d, %s are used: %v", version, format, isUsed)
				}
			}
		}
	})
}

func TestOnlyAnOlderVoterKeepsRenewalsFromTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := reserver(t)
		mustReserve(t, n, "ann", 1, time.Minute)
		var parts []part
		for _, rec := range n.byHash {
			parts = append(parts, part{rec: rec})
		}
		strict := quietNode(t, 1000, "1/h", 10, func(c *limiter.Config) { c.Limits[0].Strict = true })
		for peer, want := range map[gossip.Member]bool{
			{Node: "older", Version: peerapi.RaftLogSince - 1}:                   false,
			{Node: "sidecar", Version: peerapi.RaftLogSince - 1, NonVoter: true}: true,
			{Node: "upgraded", Version: peerapi.RaftLogSince}:                    true,
			{Node: "joining"}: true,
		} {
			strict.setPeer(peer)
			if got := strict.renewsOnLeader(parts); got != want {
				t.Errorf("with the member %s, the leader renews: %v", peer.Node, got)
			}
		}
	})
}
