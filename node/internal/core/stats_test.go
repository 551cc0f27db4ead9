package core

import (
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

// The newcomer's node has no Cloudflare KV. Its page must not say that snapshots go there.
func TestThePageCallsTheDiskADisk(t *testing.T) {
	n := startNode(t, fixture.Config(t))
	if a := n.Call(t, "GET", "/v1/stats", "", "Authorization", fixture.OperatorBearer(t, &n.cfg)); !strings.Contains(a.Text, `"stores":["disk"]`) {
		t.Error(a.Text)
	}
}

func TestThePageIsToldWhomToJoin(t *testing.T) {
	c := fixture.Config(t)
	c.Join, c.Voters = []string{"edge-2:7946"}, 2
	if got := newTestServer(t, c).node.shown().Join; !slices.Equal(got, c.Join) {
		t.Error(got)
	}
}
