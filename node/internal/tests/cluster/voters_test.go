package cluster_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const (
	ordinaryYAML = "limits: [{name: offer, key: user, capacity: 1, window: lifetime}]\n"
	strictYAML   = "limits: [{name: offer, key: user, capacity: 1, window: lifetime, strict: true}]\n"
)

// reloadWarnings reloads a node from a new file, and returns the warnings of the response.
func reloadWarnings(m *harness.Machine, version int, yaml string) string {
	m.T.Helper()
	path := filepath.Join(m.T.TempDir(), "edge.yaml")
	fixture.WriteFile(m.T, path, harness.AccountsFile(version, yaml))
	warnings, err := m.Node.ReloadFrom(path, false)
	if err != nil {
		m.T.Fatal(err)
	}
	return strings.Join(warnings, "\n")
}

func TestAReloadChangesVotersUnlessAFlagHasSetThem(t *testing.T) {
	for fixed, want := range map[bool]int{false: 5, true: 1} {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			m := harness.StartCluster(t, net, 1, func(c *config.Config) { c.Voters, c.VotersFixed = 1, fixed })[0]
			defer m.Stop()
			warnings := reloadWarnings(m, 2, ordinaryYAML+"gossip: {voters: 5}")
			if got := m.Cluster().WantedVoters; got != want || strings.Contains(warnings, "has no effect") != fixed {
				t.Errorf("with a flag: %v; the setting is %d, and the warnings are %q", fixed, got, warnings)
			}
		})
	}
}

// Otherwise the nodes that a scale-down stops would keep their votes.
func TestAFileWithOutdatedLimitsStillChangesVoters(t *testing.T) {
	harness.Story(t, 3, ordinaryYAML, func(_ *memnet.Network, nodes []*harness.Operator) {
		path := filepath.Join(t.TempDir(), "edge.yaml")
		fixture.WriteFile(t, path, harness.AccountsFile(1, strictYAML+"gossip: {voters: 5}"))
		_, err := nodes[0].Node.ReloadFrom(path, false)
		if got := nodes[0].Cluster().WantedVoters; got != 5 || err == nil {
			t.Errorf("the setting is %d, and the reload returns %v", got, err)
		}
	})
}

func TestOnlyTheFirstStrictLimitWaitsForAMissingVoter(t *testing.T) {
	for before, wantWaits := range map[string]bool{ordinaryYAML: true, strictYAML: false} {
		harness.Story(t, 3, before, func(_ *memnet.Network, nodes []*harness.Operator) {
			time.Sleep(5 * time.Second)
			harness.Kill(nodes[2].Machine)
			time.Sleep(1500 * time.Millisecond)
			warnings := reloadWarnings(nodes[0].Machine, 2, strictYAML)
			time.Sleep(5 * time.Second)
			reason := nodes[1].Cluster().StrictUnavailable
			explains := strings.Contains(reason, "the first strict limit needs every voter, and it does not reach edge-2")
			if strings.Contains(warnings, "does not reach edge-2") != wantWaits || explains != wantWaits {
				t.Errorf("after %s the reload says %q, and a peer %q", before, warnings, reason)
			}
			if body := nodes[0].Do("POST /-/forget/edge-2", ""); strings.Contains(body, "may have strict usage") {
				t.Errorf("nothing can be lost, but forget says %s", body)
			}
			nodes[2].Stop = func() {}
		})
	}
}

func TestAnOutageMentionsPaymentsOnlyWithAStrictQuota(t *testing.T) {
	for yaml, want := range map[string]string{
		strictYAML: "may have usage and payments (top-ups) that",
		"limits: [{name: login, capacity: 1, refill_rate: 1, strict: true}, {name: offer, capacity: 1, window: day}]": "may have usage that",
	} {
		harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
			time.Sleep(5 * time.Second)
			harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
			time.Sleep(30 * time.Second)
			if reason := nodes[0].Cluster().StrictUnavailable; !strings.Contains(reason, want) {
				t.Errorf("the reason is %q, want %q", reason, want)
			}
		})
	}
}

func TestANodeWithStrictLimitsAndPeersAsksForVoters(t *testing.T) {
	for _, tc := range []struct {
		nodes, voters int
		yaml          string
		want          int
	}{{3, 0, strictYAML, 1}, {3, 3, strictYAML, 0}, {3, 0, ordinaryYAML, 0}, {1, 0, strictYAML, 0}} {
		harness.Story(t, tc.nodes, ordinaryYAML, func(_ *memnet.Network, nodes []*harness.Operator) {
			m, yaml := nodes[0].Machine, tc.yaml
			if tc.voters > 0 {
				yaml += "gossip: {voters: 3}"
			}
			reloadWarnings(m, 2, yaml)
			time.Sleep(10 * time.Second)
			if got := strings.Count(m.Log.String(), "gossip.voters is not set"); got != tc.want {
				t.Errorf("%+v: %d warnings", tc, got)
			}
		})
	}
}

func TestReadyzNamesTheMissingVotersAlsoWithoutAMajority(t *testing.T) {
	const yaml = "limits: [{name: rate, key: user, capacity: 1, refill_rate: 1}, {name: offer, key: user, capacity: 1, window: lifetime, strict: true}]"
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(5 * time.Second)
		split(net, true, nodes[:1], nodes[1:])
		time.Sleep(10 * time.Second)
		nodes[0].Want("GET /readyz", `503.*votes are missing \(edge-1, edge-2\).*"strict_unavailable":"[^"]*does not reach edge-1, edge-2`)
	})
}

func TestANodeThatRestartsAloneNamesTheOthersAtOnce(t *testing.T) {
	harness.Story(t, 3, strictYAML, func(net *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(5 * time.Second)
		split(net, true, nodes[:1], nodes[1:])
		time.Sleep(5 * time.Second)
		nodes[0].Stop()
		nodes[0].Launch()
		time.Sleep(5 * time.Second)
		for range 100 {
			if ready, why := nodes[0].Ready(); !ready && !strings.Contains(why, "edge-1, edge-2") {
				t.Fatalf("the reason is %q", why)
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
}
