package sim_test

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/sim"
)

func TestForgetWarnsOnlyIfPaymentsCanBeLost(t *testing.T) {
	for name, tc := range map[string]struct {
		nodes  int
		fault  func(c *strictCluster, others []*sim.Machine)
		reason string // why the remaining node denies strict requests
		warns  bool
	}{
		"one of three is dead": {3, func(c *strictCluster, m []*sim.Machine) { c.kill(m[0]) }, "", false},
		"one of two is dead":   {2, func(c *strictCluster, m []*sim.Machine) { c.kill(m[0]) }, "no majority without n01;", false},
		"two of three are dead": {3, func(c *strictCluster, m []*sim.Machine) {
			c.kill(m[0])
			c.kill(m[1])
		}, "does not reach n01, n02, which may have usage", true},
		"the last one to stop is missing": {2, func(c *strictCluster, m []*sim.Machine) {
			c.stop(c.Machines[0])
			c.stop(m[0])
			c.start(c.Machines[0])
		}, "n01", true},
	} {
		t.Run(name, func(t *testing.T) {
			playLedger(t, 1, tc.nodes, func(l *ledger) {
				asked, others := l.Machines[0], l.Machines[1:]
				tc.fault(l.strictCluster, others)
				l.sleep(4 * outageBefore)
				if got := asked.Node.Cluster().StrictUnavailable; !strings.Contains(got, tc.reason) {
					t.Errorf("the reason is %q, want %q", got, tc.reason)
				}
				if tc.reason != "" {
					refusal := asked.Node.Forget("n01", false)
					if refusal == nil || strings.Contains(refusal.Error(), "payments") != tc.warns {
						t.Errorf("the refusal is %v", refusal)
					}
				}
				for _, m := range others {
					if m.Node != nil {
						continue
					}
					body := string(l.operate(asked, "POST", "/-/forget/"+m.Name+"?force=true", nil))
					if strings.Contains(body, "payments") != tc.warns {
						t.Errorf("the response is %s", body)
					}
				}
			})
		})
	}
}
