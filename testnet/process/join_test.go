package process_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
)

func joining(addresses ...string) string {
	return fmt.Sprintf("%s\ngossip: {voters: 1, join: [%s]}\n", strictLimits, strings.Join(addresses, ", "))
}

// reloadFile gives a node another file, and returns the response to the reload.
func reloadFile(t *testing.T, n *process.Node, text string) (status int, body string) {
	t.Helper()
	next := filepath.Join(n.Dir, "next.yaml")
	if err := os.WriteFile(next, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, filepath.Join(n.Dir, "config.yaml")); err != nil {
		t.Fatal(err)
	}
	status, response, err := n.Do("POST", "/-/reload", n.Token())
	if err != nil {
		t.Fatal(err)
	}
	return status, string(response)
}

// reloadJoin gives a node a file with another join list, and returns the response to the reload.
func reloadJoin(t *testing.T, n *process.Node, addresses ...string) string {
	t.Helper()
	status, body := reloadFile(t, n, joining(addresses...))
	if status != http.StatusOK || strings.Contains(n.Logs(), "restart to apply") {
		t.Fatalf("reload: %d %s", status, body)
	}
	return body
}

func TestAReloadAddsToTheJoinList(t *testing.T) {
	t.Parallel()
	first := process.Start(t, process.Options{Config: strictLimits})
	second := process.Start(t, process.Options{Node: "edge-2", Config: strictLimits})
	reloadJoin(t, second, first.Gossip)
	first.Eventually(soon, "lists both nodes", func() bool {
		var cluster api.Cluster
		return first.Get("/v1/cluster", &cluster) && len(cluster.Members) == 2
	})
}

func TestStrictLimitsStopWaitingForARemovedJoinAddress(t *testing.T) {
	t.Parallel()
	n := process.Start(t, process.Options{Config: joining(process.FreeAddr(t), process.FreeAddr(t))})
	if got := decide(n, "take/offer/ann"); got != "undecided" {
		t.Fatalf("while most of the join list is missing, a take is %s", got)
	}
	reloadJoin(t, n)
	n.Eventually(soon, "decides", func() bool { return decide(n, "take/offer/bob") == "allowed" })
}

func TestTheNumberOfVotersFollowsTheJoinListOfAReload(t *testing.T) {
	t.Parallel()
	n := process.Start(t, process.Options{Config: strictLimits})
	var join []string
	for _, want := range []int{0, 0, 3, 4} {
		join = append(join, process.FreeAddr(t))
		status, body := reloadFile(t, n, fmt.Sprintf("%s\ngossip: {join: [%s]}\n", strictLimits, strings.Join(join, ", ")))
		var cluster api.Cluster
		if !n.Get("/v1/cluster", &cluster) || cluster.WantedVoters != want || (status == http.StatusOK) != (want > 0) {
			t.Errorf("%d addresses give %d voters, want %d; the reload says %s", len(join), cluster.WantedVoters, want, body)
		}
	}
}

func TestTheJoinFlagOverridesAReload(t *testing.T) {
	t.Parallel()
	first := process.Start(t, process.Options{Config: strictLimits})
	second := process.Start(t, process.Options{Node: "edge-2", Config: strictLimits, Join: []string{first.Gossip}})
	if body := reloadJoin(t, second, process.FreeAddr(t)); !strings.Contains(body, "--join or OPENCLAW_JOIN overrides it") {
		t.Errorf("the reload says %s", body)
	}
}
