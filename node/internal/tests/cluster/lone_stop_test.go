package cluster

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestANodeWithoutPeersStopsWithinOneRound(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		ms := harness.StartCluster(t, net, 1, func(*config.Config) {})
		time.Sleep(5 * time.Second)
		began := time.Now() // in virtual time
		harness.StopAll(ms...)
		if time.Since(began) > ms[0].Config.RoundRegion {
			t.Errorf("it took %v", time.Since(began))
		}
	})
}
