package sim_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/nodetest/inside"
)

const roundTrip = 80 * time.Millisecond

// farApart runs a story on three nodes that are a round trip apart. All times are virtual.
func farApart(t *testing.T, story func(c *strictCluster)) {
	const yaml = strictYAML + "  - {name: api, key: user, capacity: 20, refill_rate: 100, strict: true}\n"
	playStrict(t, 1, 3, yaml, func(c *strictCluster) {
		c.Net.Default(delay(roundTrip / 2))
		c.sleep(3 * time.Second)
		story(c)
	})
}

func TestAStrictRequestTakesOneRoundTrip(t *testing.T) {
	farApart(t, func(c *strictCluster) {
		latencies := c.overload(2*time.Second, 3*time.Millisecond, func(n *inside.Node, i int) bool { return c.take(n, "offer", fmt.Sprint(i), 1).Allowed })
		median := latencies[len(latencies)/2]
		t.Logf("median %v, maximum %v", median, latencies[len(latencies)-1])
		if median > roundTrip*12/10 {
			t.Error("the median is above 1.2 round trips")
		}
	})
}

func TestAStrictLimitIsServedUnderOverload(t *testing.T) {
	for limit, permitted := range map[string]float64{"api": 20 + 10*100, "rate": 4 + 10*5} {
		farApart(t, func(c *strictCluster) {
			share := float64(len(c.overload(10*time.Second, 3*time.Millisecond, c.takes(limit)))) / permitted
			t.Logf("%s: %.3f of the limit", limit, share)
			if share < 0.97 {
				t.Error("less than 0.97 was served")
			}
		})
	}
}

// bytesReplicated returns what gossip has sent, and what the followers have written to their logs.
// Stats does not count the log's streams.
func (c *strictCluster) bytesReplicated() int {
	bytes := int(bytesSent(c.Cluster))
	for _, m := range c.roles()[1:] {
		for _, size := range m.Node.LogStore().Synced() {
			bytes += int(size)
		}
	}
	return bytes
}

func TestAFloodOnAnEmptyStrictBucketSendsAlmostNothing(t *testing.T) {
	farApart(t, func(c *strictCluster) {
		sent := func(during func()) int {
			before := c.bytesReplicated()
			during()
			return c.bytesReplicated() - before
		}
		const lasts, interval = 2 * time.Second, 100 * time.Microsecond
		c.overload(time.Second, 100*time.Millisecond, c.takes("offer"))
		idle, flood := sent(func() { c.sleep(lasts) }), sent(func() { c.overload(lasts, interval, c.takes("offer")) })
		t.Logf("%d bytes with %d requests, %d without", flood, lasts/interval, idle)
		if flood-idle > int(lasts/interval) {
			t.Error("more than a byte for each request")
		}
	})
}

func TestStrictDecisionsResumeSoonAfterACrash(t *testing.T) {
	farApart(t, func(c *strictCluster) {
		c.kill(c.roles()[0])
		crashed := c.Now()
		for _, m := range c.roles() {
			c.mustRedeem(m, m.Name)
		}
		t.Logf("after %v", c.Now()-crashed)
		if c.Now()-crashed > 3*time.Second {
			t.Error("that is more than 3 s")
		}
	})
}
