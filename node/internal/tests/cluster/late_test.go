package cluster_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const (
	days40 = 40 * 24 * time.Hour

	lateYAML = "limits: [{name: quota, key: org, capacity: 1000, window: 3650d}]\nplans: {pro: {quota: {capacity: 2000}}}"
)

// lateStory runs a test on three nodes with a shared store, on which ann has a plan and bob has
// usage and a top-up.
func lateStory(t *testing.T, set func(*config.Config), story func(*memnet.Network, []*harness.Operator)) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		store := fixture.NewSharedStore(t)
		machines := harness.StartCluster(t, net, 3, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, lateYAML))
			c.Cluster, c.Stores = "late", &config.Stores{Primary: store, Shared: true}
			c.Join = []string{"10.0.0.1:7946", "10.0.0.2:7946", "10.0.0.3:7946"}
			c.RoundRegion, c.Tick = 200*time.Millisecond, 200*time.Millisecond
			c.Persist.SnapshotEvery = time.Minute
			set(c)
		})
		defer harness.StopAll(machines...)
		var nodes []*harness.Operator
		for _, m := range machines {
			nodes = append(nodes, harness.NewOperator(m))
		}
		time.Sleep(5 * time.Second)
		nodes[0].OK("PUT /-/plans/org=ann?plan=pro", "POST /v1/take/quota/bob?cost=300", "POST /v1/topup/quota/bob?tokens=500")
		time.Sleep(2 * time.Second)
		story(net, nodes)
	})
}

// removeAndWait removes the customers of lateStory, and lets their tombstones become 40 days old.
func removeAndWait(nodes []*harness.Operator, whileOff func(*harness.Operator)) {
	for _, request := range []string{"DELETE /-/plans/org=ann", "POST /-/erase/org=bob"} {
		if !strings.HasPrefix(nodes[0].Send(request), "200 ") {
			nodes[0].OK(request + "?confirm=none")
		}
	}
	wantRemoved(nodes[0])
	time.Sleep(2 * time.Minute)
	for _, o := range nodes {
		o.Stop()
		o.Config.WallAhead += days40
		whileOff(o)
	}
	for _, o := range nodes {
		o.Launch()
	}
	time.Sleep(11 * time.Minute)
}

func wantRemoved(o *harness.Operator) {
	o.T.Helper()
	if plans := o.Send("GET /-/plans?partial=true"); strings.Contains(plans, "ann") {
		o.T.Errorf("%s: %s", o.Config.Node, plans)
	}
	o.WantUsage("org=bob", 0, 0)
}

// startCutOff starts nodes 40 days later, and lets them save before they reach the others.
func startCutOff(net *memnet.Network, late, rest []*harness.Operator) {
	split(net, true, late, rest)
	for _, o := range late {
		o.Config.WallAhead += days40
		o.Launch()
	}
	time.Sleep(3 * time.Minute)
	split(net, false, late, rest)
}

func TestALateNodeBringsNothingBack(t *testing.T) {
	for name, c := range map[string]struct {
		late int
		set  func(*config.Config)
	}{
		"a member":    {1, func(c *config.Config) { c.Voters = 3 }},
		"two members": {2, func(c *config.Config) { c.Voters = 3 }},
		"it has left": {1, func(c *config.Config) { c.Voters = 2 }},
	} {
		t.Run(name, func(t *testing.T) {
			lateStory(t, c.set, func(net *memnet.Network, nodes []*harness.Operator) {
				late, rest := nodes[:c.late], nodes[c.late:]
				for _, o := range late {
					o.Stop()
				}
				removeAndWait(rest, func(*harness.Operator) {})
				startCutOff(net, late, rest)
				time.Sleep(7 * time.Minute)
				for _, o := range nodes {
					wantMembers(o, 3)
					wantRemoved(o)
				}
			})
		})
	}
}

func TestAnExpiredNodeReturnsAsANewOne(t *testing.T) {
	for _, how := range []string{"has left", "never votes", "is forgotten"} {
		t.Run(how, func(t *testing.T) {
			set := func(c *config.Config) { c.Voters, c.NoVote = 2, how == "never votes" && c.Node == "edge-0" }
			lateStory(t, set, func(net *memnet.Network, nodes []*harness.Operator) {
				late, rest := nodes[0], nodes[1:]
				late.Stop()
				if how == "is forgotten" {
					time.Sleep(5 * time.Second)
					rest[0].OK("POST /-/forget/edge-0")
				}
				removeAndWait(rest, func(o *harness.Operator) { // as if the nodes had run all that time
					saved := `{"acknowledged":4000000000,` + regexp.MustCompile(`"departures":\{"edge-0/\d+":`).FindString(readAbsences(o)) +
						`{"acknowledged":4000000000,"remaining":1}}}`
					if err := os.WriteFile(o.Config.DataFile("absences.json"), []byte(saved), 0o600); err != nil {
						t.Fatal(err)
					}
				})
				if kept := rest[0].Node.Customers().Len().Tombstones; kept != 0 {
					t.Errorf("%d tombstones have not expired", kept)
				}
				startCutOff(net, nodes[:1], rest)
				time.Sleep(time.Minute)
				if err := late.End(); err == nil || !strings.Contains(err.Error(), "moved aside") {
					t.Errorf("the node ended with %v", err)
				}
				late.Start()
				time.Sleep(7 * time.Minute)
				for _, o := range nodes {
					wantMembers(o, 3)
					wantRemoved(o)
				}
			})
		})
	}
}

func readAbsences(o *harness.Operator) string {
	saved, err := os.ReadFile(o.Config.DataFile("absences.json"))
	if err != nil {
		o.T.Fatal(err)
	}
	return string(saved)
}

func TestAClusterThatWasOffRefusesNobody(t *testing.T) {
	for name, voters := range map[string]int{"they stay": 3, "they leave": 1} {
		t.Run(name, func(t *testing.T) {
			lateStory(t, func(c *config.Config) { c.Voters = voters }, func(_ *memnet.Network, nodes []*harness.Operator) {
				for _, o := range nodes {
					o.Stop()
					o.Config.WallAhead += days40
					time.Sleep(2 * time.Minute)
				}
				for _, i := range []int{2, 0, 1} {
					nodes[i].Launch()
					time.Sleep(3 * time.Minute)
				}
				for _, o := range nodes {
					wantMembers(o, 3)
					o.WantUsage("org=bob", 300, 500)
					o.OK("POST /-/snapshot")
				}
			})
		})
	}
}
