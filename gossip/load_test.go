package gossip_test

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/gossip/protocol"
)

func withoutData(cfg *gossip.Config) {
	cfg.Data = func() (protocol.Data, uint64) { return protocol.NoData, 0 }
}

// reports checks which sources the node reports in the next 20 s, apart from Searching.
func (n *node) reports(t *testing.T, want ...protocol.Source) {
	t.Helper()
	var got []protocol.Source
	for range 2000 {
		if s := n.View().Load.Source; s != protocol.Searching {
			got = append(got, s)
		}
		time.Sleep(10 * time.Millisecond)
	}
	got = slices.Compact(got)
	if !slices.Equal(got, want) {
		t.Errorf("%s reported the sources %v, want %v", n.addr, got, want)
	}
}

func TestAnOrdinaryStartMissesNobody(t *testing.T) {
	story(t, 1, 1, func(t *testing.T, c *cluster, ns []*node) {
		ns[0].reports(t, protocol.NotNeeded)
		c.start(address(1), c.config(1)).reports(t, protocol.Delivering, protocol.Delivered)
	}, withoutData)
}

func TestADeadSeedIsUnreachableWhileItIsListed(t *testing.T) {
	story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
		n := c.start(address(1), c.config(1))
		c.until(3100*time.Millisecond, "the search ends", func() bool { return n.View().Load.Source != protocol.Searching })
		n.reports(t, protocol.Unreachable)
		n.SetSeeds(nil)
		n.reports(t, protocol.Unreachable, protocol.NotNeeded)
	}, withoutData)
}

func TestAFounderLoadsFromAClusterThatItMeetsLater(t *testing.T) {
	story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
		c.start(address(1), c.config(1)).reports(t, protocol.Unreachable)
		c.start(address(0), c.config(0)).reports(t, protocol.NotNeeded, protocol.Delivering, protocol.Delivered)
	}, withoutData)
}
