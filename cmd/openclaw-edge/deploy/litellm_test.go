package deploy_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const limitsOfLiteLLM = `
version: 1
keys: {org: {header: X-Org}, user: {header: X-User-ID}, model: {header: X-Model}}
limits:
  - {name: tokens, key: org, capacity: 1000000, window: year, counts: tokens}
  - {name: money, key: [org, user], capacity: 5000000, window: year, counts: usd_micros}
  - {name: gpu, key: model, capacity: 4, in_flight: true}
groups: {chat: [tokens, money, gpu]}
`

// This test runs the LiteLLM callback against a real node. A stand-in for LiteLLM's proxy calls the
// callback's hooks.
func TestLiteLLMReservesAndSettles(t *testing.T) {
	python := tier.Tool(t, "python3")
	node := process.Start(t, process.Options{Config: limitsOfLiteLLM})
	block(t, node.HTTP, node.Token(), "org=debtor")
	var blocking string
	for _, p := range denialProblems {
		if p.status == 403 {
			blocking += " " + problemServer(t, p.status, p.fields)
		}
	}
	cmd := exec.CommandContext(t.Context(), python, "-B", "testdata/litellm/calls.py")
	cmd.Env = append(os.Environ(), "NODE=http://"+node.HTTP, "BLOCKING_NODES="+blocking)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
}

func TestLiteLLMTimeoutsAndTLS(t *testing.T) {
	if out, err := exec.CommandContext(t.Context(), tier.Tool(t, "python3"), "-B", "testdata/litellm/distance.py").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
