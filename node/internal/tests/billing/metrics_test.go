package billing

import (
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
)

func TestStreamBytesAreCounted(t *testing.T) {
	withCluster(t, quotas, func(c *cluster) {
		count := func(o *harness.Operator, direction string) float64 {
			series := regexp.MustCompile(`openclaw_strict_stream_bytes_total{direction="` + direction + `"} (\S+)`).FindStringSubmatch(o.Server().Page())
			if series == nil {
				t.Errorf("%s has no series for %s", o.Config.Node, direction)
				return 0
			}
			bytes, _ := strconv.ParseFloat(series[1], 64)
			return bytes
		}
		sent, received := count(c.leader, "sent"), count(c.next, "received")+count(c.third, "received")
		for range 100 {
			c.leader.OK("POST /v1/take/meter/ann")
		}
		time.Sleep(time.Second)
		sent, received = count(c.leader, "sent")-sent, count(c.next, "received")+count(c.third, "received")-received
		if sent < 2*100*50 || received < 0.9*sent || received > 1.1*sent {
			t.Errorf("for 100 entries, the leader has sent %v bytes, and the followers have received %v", sent, received)
		}
	})
}
