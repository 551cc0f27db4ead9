package node

import (
	"testing"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

func TestOnlyAnOlderMemberTurnsIdempotencyKeysOff(t *testing.T) {
	for _, c := range []struct {
		member        string
		version       int
		isKnown, want bool
	}{
		{"a new member that is joining", 0, false, true},
		{"an older member that restarts", peerapi.IdempotencyKeysSince - 1, false, false},
		{"a member of the first release", 0, true, false},
		{"an upgraded member", peerapi.IdempotencyKeysSince, true, true},
	} {
		got := allKnowKeys([]gossip.Member{{Version: c.version}}, func(gossip.Member) bool { return c.isKnown })
		if got != c.want {
			t.Errorf("with %s, keys are used: %v", c.member, got)
		}
	}
}
