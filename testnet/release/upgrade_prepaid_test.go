package release_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const prepaidConfig = `version: %d
keys: {org: {header: X-Org}}
limits:
  - {name: credits, key: org, capacity: 0}
  - {name: exact, key: org, capacity: 0, strict: true}
  - {name: %s, key: org, capacity: 0}
persist: {snapshot_every: 3s}
`

// Customers buy and spend after each step of an upgrade in which one node is rolled back. A limit's
// name is misspelled while that node runs the current code, and corrected after its rollback. So
// the older release has to recover the balances that the newer one kept for the missing limit.
func TestRollingUpgradeKeepsPrepaidBalances(t *testing.T) {
	tier.Integration(t)
	before, today := released.Binary(t, released.Last), process.Binary(t)
	t.Parallel()
	version, third := 1, "spare"
	config := func() string { return fmt.Sprintf(prepaidConfig, version, third) }
	var nodes []*process.Node
	for i, region := range regions {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Region: region, Binary: before, Config: config()}
		if i > 0 {
			o.Join = []string{nodes[0].Gossip}
		}
		nodes = append(nodes, process.Start(t, o))
	}
	whole(nodes, version)

	balances := map[string]float64{}
	trade := func(n *process.Node, limits ...string) {
		for _, limit := range limits {
			buyAndSpend(t, n, limit)
			balances[limit] += 100
		}
		for limit, want := range balances {
			for _, n := range nodes {
				if limit != "spare" || third == "spare" {
					n.Eventually(patience, fmt.Sprint("shows ", want, " of ", limit), func() bool { return n.Tokens(limit, "ann") == want })
				}
			}
		}
	}
	replace := func(n *process.Node, binary string) {
		n.Stop()
		n.Binary, n.Config = binary, config()
		n.Restart()
		whole(nodes, version)
		trade(n, "credits", "exact")
	}
	rename := func(n *process.Node, name, discard string) {
		version, third = version+1, name
		if discard != "" {
			if status, body := reloadWith(t, n, config()); status != http.StatusUnprocessableEntity {
				t.Fatal("without discard: ", status, body)
			}
		}
		if status, body := reloadWith(t, n, config()+discard); status != http.StatusOK {
			t.Fatal(status, body)
		}
		whole(nodes, version)
		trade(n)
	}

	trade(nodes[0], "credits", "exact", "spare")
	replace(nodes[0], today)
	replace(nodes[1], today)
	rename(nodes[0], "spar", "discard: [spare]\n")
	replace(nodes[0], before)
	rename(nodes[0], "spare", "") // the older release applies any edit, and its peers follow
	replace(nodes[0], today)
	replace(nodes[2], today)
	trade(nodes[2], "spare")
	for _, n := range nodes {
		understood(t, n)
	}
}

// buyAndSpend adds 100 tokens to the balance.
func buyAndSpend(t *testing.T, n *process.Node, limit string) {
	for _, request := range []string{"POST /v1/topup/%s/ann?tokens=1000", "POST /v1/charge/%s/ann?cost=900"} {
		if response, body, err := ask(n, fmt.Sprintf(request, limit)); err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("%s: %s %v", request, body, err)
		}
	}
}
