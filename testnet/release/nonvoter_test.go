package release_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// A non-voter joins only after the upgrade. A node that is rolled back afterwards cannot reach it,
// and so gives it no vote.
func TestANonVoterStaysAwayFromOlderNodes(t *testing.T) {
	tier.Integration(t)
	const config = "version: 1\nlimits: [{name: api, capacity: 10, refill_rate: 1/d}]\n"
	start := func(o process.Options, join *process.Node) *process.Node {
		o.Config, o.Join = config+o.Config, []string{join.Gossip}
		return process.Start(t, o)
	}
	members := func(n *process.Node) []api.Member {
		var c api.Cluster
		n.Get("/v1/cluster", &c)
		return c.Members
	}
	old := process.Start(t, process.Options{Node: "old", Binary: released.Binary(t, secondRelease), Config: config})
	voter := start(process.Options{Node: "voter"}, old)
	app := start(process.Options{Node: "app", Config: "gossip: {vote: false}\n", Hasty: true}, voter)
	app.Eventually(patience, "names the older node", func() bool {
		_, body, _ := app.Do("GET", "/readyz", "")
		return strings.Contains(string(body), "after you upgrade old")
	})
	if got := members(voter); len(got) != 2 {
		t.Errorf("the members are %+v", got)
	}
	old.Stop()
	app.Ready(patience)

	old.Restart()
	old.Ready(patience)
	expect(t, old, "POST /v1/take/api/ann?cost=10", http.StatusOK)
	app.Eventually(patience, "hears of the take, and warns", func() bool {
		return app.Tokens("api", "ann") < 1 && strings.Contains(app.Logs(), "older=old")
	})
	if got := members(old); !slices.ContainsFunc(got, func(m api.Member) bool { return m.Node == "app" && m.State == "unreachable" }) {
		t.Errorf("the older node lists %+v", got)
	}
}
