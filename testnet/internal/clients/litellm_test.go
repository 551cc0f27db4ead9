package clients

import (
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// The callback for LiteLLM has its own client, because it must work as a single copied file. This
// test runs it through all scenarios that only make reservations.
func TestLiteLLMCallback(t *testing.T) {
	tier.Tool(t, "python3")
	scenarios := slices.DeleteFunc(readScenarios(t), func(s scenario) bool {
		return s.NotForLiteLLM != "" || slices.ContainsFunc(s.Steps, needsWholeClient)
	})
	if len(scenarios) == 0 {
		t.Fatal("no scenario only reserves")
	}
	// The callback knows only the amounts tokens and usd_micros, so its driver sends a cost as
	// tokens, and cents as usd_micros.
	nodes := startCluster(t, strings.NewReplacer("counts: cents", "counts: usd_micros",
		"name: hundred,", "name: hundred, counts: tokens,", "name: exact,", "name: exact, counts: tokens,", ", then: exact", "").Replace(config))
	command := []string{"python3", "../../cmd/openclaw-edge/deploy/testdata/litellm/driver.py"}
	playAll(t, command, nodes, scenarios)
	t.Run("reworded errors", func(t *testing.T) { playAll(t, command, nodes, reworded(scenarios)) })
}

func needsWholeClient(s step) bool {
	switch s.Call["op"] {
	case nil, "report", "exit":
		return false
	case "reserve":
		return s.Call["queue"] != nil || s.Call["deadline_ms"] != nil || s.Call["idempotency_key"] != nil
	}
	return true
}
