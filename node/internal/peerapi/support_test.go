package peerapi

import (
	"testing"

	"github.com/openclaw/edge/gossip"
)

func TestEveryMemberHasTheFeaturesOfThePreviousRelease(t *testing.T) {
	for _, version := range []int{0, 3, gossip.MinVersion, gossip.Version} {
		m := gossip.Member{Version: version}
		if !Supports(m, gossip.MinVersion) || Supports(m, gossip.Version) != (version == gossip.Version) {
			t.Errorf("wrong features for version %d", version)
		}
	}
}
