package envoylb

import (
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

// node is the state of a node, and what Envoy believes, which can be a few seconds old.
type node struct {
	address, state string
	passed         bool
}

// A node that is cut off is not ready, but decides. A silent one uses up the call's timeout.
var outcomes = map[string]Outcome{"deciding": Final, "loading": Declined, "stopped": ConnectFailure, "silent": Final}

// situations returns all combinations of states and health check results.
func situations(addresses []string) (all [][]node) {
	if len(addresses) == 0 {
		return [][]node{nil}
	}
	for _, rest := range situations(addresses[1:]) {
		for state := range outcomes {
			for _, passed := range []bool{false, true} {
				all = append(all, append([]node{{addresses[0], state, passed}}, rest...))
			}
		}
	}
	return all
}

// wanted returns the node at which a call must end: the nearest that neither declines nor refuses
// the connection, and if possible one that has passed its health check.
func wanted(nodes []node) []node {
	ready := slices.DeleteFunc(slices.Clone(nodes), func(n node) bool { return !n.passed })
	for _, n := range slices.Concat(ready, nodes) {
		if outcomes[n.state] == Final {
			return []node{n}
		}
	}
	return nil
}

// reached returns the nodes that may have counted a call.
func reached(c Config, nodes []node, seed uint64) (counting []node) {
	at := func(address string) node {
		return nodes[slices.IndexFunc(nodes, func(n node) bool { return n.address == address })]
	}
	c.Call(Nodes{
		Passed: func(address string) bool { return at(address).passed },
		Random: rand.New(rand.NewPCG(seed, 0)).IntN,
		Attempt: func(address string) Outcome {
			n := at(address)
			if outcomes[n.state] == Final {
				counting = append(counting, n)
			}
			return outcomes[n.state]
		},
	})
	return counting
}

func TestShippedFilesAskAnUnreadyNodeWhenNoReadyOneIsLeft(t *testing.T) {
	const nearest, second = "127.0.0.1:8081", "10.0.1.2:8081"
	for _, file := range []string{"envoy.yaml", "envoy-ai.yaml"} {
		text, err := os.ReadFile("../../../cmd/openclaw-edge/deploy/" + file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(file, func(t *testing.T) { checkSituations(t, string(text), nearest) })
		t.Run(file+" with failover", func(t *testing.T) {
			checkSituations(t, strings.ReplaceAll(string(text), "#failover ", ""), nearest, second)
		})
	}
}

func checkSituations(t *testing.T, text string, addresses ...string) {
	c, err := Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	for _, nodes := range situations(addresses) {
		for seed := range uint64(16) {
			if got, want := reached(c, nodes, seed), wanted(nodes); !slices.Equal(got, want) {
				t.Errorf("with %v, the call reaches %v, want %v", nodes, got, want)
				break
			}
		}
	}
}
