package limits

import (
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/nodetest"
)

// Without the rule, the file with the larger hash wins, so the test tries several.
func TestANodeStartsWithTheClustersLimitsIfItsFileReusesTheirVersion(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		last := c.nodes[2]
		for i, capacity := range []int{5000, 40000, 60000, 70000, 80000, 90000} {
			stopForFile(last, 1, strings.Replace(workingLimits, "50000", fmt.Sprint(capacity), 1))
			setThreeVoters(last)
			if i%2 == 1 {
				last.Config.DataDir = nodetest.Disk(t)
			}
			last.Start()
			c.expect(1, 50000)
			wantFault(last, "set version: 2")
		}
		if !strings.Contains(last.Log.String(), "same version (1); set version: 2") {
			last.T.Error("the log does not say which version to set")
		}
		mustReloadFile(last, 2, strings.Replace(workingLimits, "50000", "60000", 1))
		c.expect(2, 60000)
	})
}

func TestASeedWithoutVotersSpreadsNoReusedVersion(t *testing.T) {
	withBilledCluster(t, workingLimits, func(c *billedCluster) {
		seed := c.nodes[0]
		seed.Config.Join = nil
		for _, capacity := range []int{5000, 40000, 60000, 70000, 80000, 90000} {
			stopForFile(seed, 1, strings.Replace(workingLimits, "50000", fmt.Sprint(capacity), 1))
			seed.Start()
			c.expect(1, 50000)
			wantFault(seed, "set version: 2")
		}
	})
}
