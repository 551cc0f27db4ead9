package cluster

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
)

// Any node rejects a config file whose version is too old, with an error that names the version to use. If an operator sets the highest possible version
// by mistake, a forced reload can lower it again, after which versions are compared as usual.
func TestAnOldFileIsRefused(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		a, b := harness.NewMachine(t, net, 0, nodetest.Disk(t)), harness.NewMachine(t, net, 1, nodetest.Disk(t))
		a.Start()
		b.Config.Join = []string{a.Addr}
		b.Start()
		held, capacity := uint64(1), int64(100)
		for _, c := range []struct {
			what     string
			on       *harness.Machine
			version  uint64
			capacity int64
			force    bool
			refused  string
		}{
			{"newer", b, 5, 50, false, ""},
			{"older", a, 4, 60, false, "set version: 6"},
			{"the same version, other limits", a, 5, 60, false, "set version: 6"},
			{"the same file", a, 5, 50, false, ""},
			{"no version", a, 0, 60, false, "set version: 6"},
			{"a slip", b, crdt.MaxVersion, 1, false, ""},
			{"too late", a, 6, 50, false, "force=true"},
			{"forced", a, 6, 50, true, ""},
			{"versions count as before", b, 7, 70, false, ""},
		} {
			time.Sleep(time.Second)
			replace := c.on.Replace
			if c.force {
				replace = c.on.Force
			}
			err := replace([]crdt.Definition{fixture.Definition(t, "slow", c.capacity, "60/m")}, c.version)
			var refusal *api.Refusal
			if errors.As(err, &refusal) != (c.refused != "") || refusal != nil && (refusal.Status != 409 || !strings.Contains(refusal.Detail, c.refused)) {
				t.Errorf("%s: %v", c.what, err)
			}
			if c.refused == "" {
				held, capacity = c.version, c.capacity
			}
			time.Sleep(time.Second)
			for _, n := range []*harness.Machine{a, b} {
				if ls, v := n.Limits(); v != held || n.Find("slow").Capacity != crdt.Milli(capacity)*crdt.Token {
					t.Errorf("%s: %s obeys version %d, %+v; want %d of %d", c.what, n.Config.Node, v, ls[0].Definition, held, capacity)
				}
			}
		}
		b.Stop()
		a.Stop()
	})
}
