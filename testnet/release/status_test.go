package release_test

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func TestStatusNamesAPeerThatCannotReport(t *testing.T) {
	tier.Full(t) // it needs an earlier release than the last
	const config = "version: 1\nlimits: [{name: api, capacity: 10, refill_rate: 1}]\n"
	old := process.Start(t, process.Options{Node: "old", Binary: released.Binary(t, ninthRelease), Config: config})
	n := process.Start(t, process.Options{Node: "new", Config: config, Join: []string{old.Gossip}})
	n.Eventually(patience, "names the older node", func() bool {
		_, body, _ := n.Do("GET", "/v1/status", "")
		return strings.Contains(string(body), `"verdict":"incomplete"`) && strings.Contains(string(body), `{"node":"old","reason":"older_release"}`)
	})
}
