package exports

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/memnet"
)

func TestAnExportHasWhatWasJustAcknowledgedElsewhere(t *testing.T) {
	for name, yaml := range map[string]string{"ordinary": ordinary, "strict": strict} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, yaml, func(c *cluster) {
				sidecar := c.add()
				sidecar.Config.NoVote = true
				c.start(sidecar)
				c.net.Default(memnet.Link{Delay: 150 * time.Millisecond})
				for _, exporter := range c.nodes {
					for _, o := range c.nodes {
						c.take(o, 2)
						c.wantWhole(exporter)
					}
				}
			})
		})
	}
}

func TestAnExportSucceedsUnderSteadyTrafficOnLossyLinks(t *testing.T) {
	play(t, 3, ordinary, func(c *cluster) {
		c.net.Default(memnet.Link{Delay: 300 * time.Millisecond, Loss: 0.05})
		var used atomic.Int64
		var isDone atomic.Bool
		var callers sync.WaitGroup
		defer callers.Wait()
		defer isDone.Store(true)
		for _, o := range c.nodes {
			callers.Go(func() {
				for i := 0; !isDone.Load(); i++ {
					if d, err := o.Take("quota", fmt.Sprint(i%500), 1); err == nil && d.Allowed {
						used.Add(1)
					}
					time.Sleep(10 * time.Millisecond)
				}
			})
		}
		for i := range 9 {
			before := int(used.Load())
			if got := exported(c.nodes[i%3], ""); got < before {
				c.t.Errorf("an export has %d of %d tokens", got, before)
			}
		}
	})
}

func TestAnExportWaitsForTheBacklogOfAPartition(t *testing.T) {
	play(t, 3, ordinary, func(c *cluster) {
		cut := c.nodes[2]
		c.wantWhole(cut)
		c.isolate(cut)
		c.take(c.nodes[0], 3000)
		wantRefused(cut, "edge-0, edge-1") // before it has noticed
		wantNoBackup(cut, "edge-0, edge-1")
		wantRefused(c.nodes[0], "changes of edge-2")

		c.net.Default(memnet.Link{Delay: 50 * time.Millisecond, StreamRate: 20_000})
		c.net.HealAll()
		cut.AwaitReady()
		c.wantWhole(cut)
	})
}

func TestAnExportReachesAMemberThroughAnother(t *testing.T) {
	play(t, 3, ordinary, func(c *cluster) {
		c.net.Default(memnet.Link{Delay: 150 * time.Millisecond})
		c.net.Cut(c.nodes[0].Addr, c.nodes[2].Addr)
		for range 2 { // before and after they have noticed
			c.take(c.nodes[2], 10)
			c.wantWhole(c.nodes[0])
			time.Sleep(10 * time.Second)
		}
		c.take(c.nodes[2], 10)
		c.stop(c.nodes[2])
		c.wantWhole(c.nodes[0])
	})
}

func TestACrashedVoterStopsExportsButNoBackup(t *testing.T) {
	play(t, 3, ordinary, func(c *cluster) {
		first, dead := c.nodes[0], c.nodes[2]
		c.take(dead, 10)
		time.Sleep(time.Second)
		if file := first.Do("GET /-/backup", ""); strings.Contains(file, `"lacks"`) {
			c.t.Errorf("a whole backup begins with %.400q", file)
		}
		c.crash(dead)
		wantRefused(first, "changes of edge-2")
		restored := first.Do("POST /-/restore?merge=true", first.Do("GET /-/backup", ""))
		if !strings.Contains(restored, `"lacks":"this node could not get the latest changes of edge-2"`) {
			c.t.Errorf("the restore returns %s", restored)
		}
		first.OK("POST /-/forget/edge-2")
		c.wantWhole(c.nodes[:2]...)
	})
}

func TestAnExportHasWhatACrashedRunSentToOnePeer(t *testing.T) {
	play(t, 3, ordinary, func(c *cluster) {
		first, last := c.nodes[0], c.nodes[2]
		c.wantWhole(first)
		c.net.CutOneWay(last.Addr, first.Addr)
		c.take(last, 10)
		time.Sleep(250 * time.Millisecond)
		c.crash(last)
		c.net.HealAll()
		last.Launch()
		c.running[last] = true
		last.AwaitReady()
		c.wantWhole(first)
	})
}

func TestADeadNonVoterStopsExportsUntilItIsRemoved(t *testing.T) {
	play(t, 1, ordinary, func(c *cluster) {
		sidecar := c.add()
		sidecar.Config.NoVote = true
		c.start(sidecar)
		c.crash(sidecar)
		c.nodes[0].Want("GET /-/plans", "^503 .*changes of edge-1")
		c.nodes[0].Do("GET /-/backup", "")
		time.Sleep(20 * time.Second)
		c.wantWhole(c.nodes[0])
	})
}

func TestOnlyTheNodeThatStoppedLastHasEverything(t *testing.T) {
	for down, name := range []string{"first", "second", "last"} {
		t.Run("without the "+name, func(t *testing.T) {
			play(t, 3, ordinary, func(c *cluster) {
				c.net.Default(memnet.Link{Delay: 150 * time.Millisecond})
				for i, o := range c.nodes {
					c.take(o, 100)
					c.stop(o)
					c.wantWhole(c.nodes[i+1:]...)
				}
				one, other := c.nodes[(down+1)%3], c.nodes[(down+2)%3]
				c.start(one, other)
				if name == "last" {
					wantRefused(one, "changes of edge-2")
					c.start(c.nodes[down])
				}
				c.wantWhole(one, other)
			})
		})
	}
}

func TestAStopBehindAPartitionIsNoHandover(t *testing.T) {
	play(t, 3, ordinary, func(c *cluster) {
		last := c.nodes[2]
		c.net.CutTCP(last.Addr, c.nodes[0].Addr)
		c.net.CutTCP(last.Addr, c.nodes[1].Addr)
		c.take(last, 20_000) // too many for packets
		c.stop(last)
		wantRefused(c.nodes[0], "changes of edge-2")
	})
}
