package gossip_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip"
)

func TestMetadataAndItsChangesReachAllMembers(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		var text atomic.Value
		text.Store("size=1")
		cfg := c.config(2)
		cfg.Metadata = func() string { return text.Load().(string) }
		c.start(address(2), cfg)
		c.whole(3)
		for _, want := range []string{"size=1", "size=2 more", ""} {
			text.Store(want)
			time.Sleep(5 * time.Second)
			for _, n := range c.nodes {
				m := n.member("c")
				if got := n.Metadata(m); got != want || m.Version != gossip.Version {
					t.Errorf("%s has %q and version %d, want %q", n.addr, got, m.Version, want)
				}
			}
		}
		if got := ns[0].Metadata(ns[0].member("b")); got != "" {
			t.Errorf("a member without metadata has %q", got)
		}
	})
}
