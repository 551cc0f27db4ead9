package protocol

import (
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// withCluster runs f on a cluster of n nodes.
func withCluster(t *testing.T, seed uint64, n int, f func(t *testing.T, c *cluster, ns []*testNode)) {
	t.Helper()
	c := newCluster(t, seed)
	f(t, c, slices.Clone(c.grow(n)))
}

func TestHealthyMeshRelaysNothing(t *testing.T) {
	withCluster(t, 1, 4, func(t *testing.T, c *cluster, ns []*testNode) {
		c.link = link{delay: 100 * time.Millisecond, jitter: 10 * time.Millisecond}
		const steps, each = 100, 20
		for step := range steps {
			for i := range each {
				ns[0].set(uint32(step*each+i), 1)
			}
			c.run(30 * time.Millisecond)
		}
		c.equal(2 * time.Second)
		if sent := ns[0].sent; sent < 3*steps*each || sent > 3*steps*each*11/10 {
			t.Errorf("the writer sent %d items, want some %d", sent, 3*steps*each)
		}
		for _, n := range ns[1:] {
			if sent := n.sent; sent > steps*each/20 {
				t.Errorf("%s relayed %d items", n.name, sent)
			}
		}
	})
}

func TestFirstSyncWaitsForEveryChunk(t *testing.T) {
	seeds.SkipSlow(t)
	withCluster(t, 2, 1, func(t *testing.T, c *cluster, ns []*testNode) {
		for i := range uint32(60_000) { // enough items for three streams, of which the last may be accepted before the first
			ns[0].set(i, 1)
		}
		c.run(5 * time.Second)
		until := c.now.Add(4 * time.Second)
		late := c.start("b")
		late.later = func(key uint32) bool { return key == 0 && c.now.Before(until) }
		c.until(10*time.Second, "it is synced", func() bool { return late.View().Phase == Synced })
		if got := len(late.all()); got != 60_000 {
			t.Errorf("synced with %d items", got)
		}
		ns[0].set(7, 1<<40)
		c.equal(time.Second)
		c.run(time.Second)
		if v := late.View(); v.PhaseNote != "initial sync completed from a" {
			t.Errorf("then it went on: %q", v.PhaseNote)
		}
	})
}

// A peer of an unknown version does not get the newer kinds of items. Its sync ends even if its
// announcement never arrives.
func TestFirstSyncWaitsBrieflyForTheVersion(t *testing.T) {
	for _, version := range []int{Version, 0} {
		c, announced := newCluster(t, 1), 0
		c.setup = func(cfg *Config) {
			cfg.Announced = func(string, uint64) (int, bool) { return announced, announced > 0 }
		}
		c.grow(1)
		late := c.start("b")
		c.run(versionPatience / 2)
		if late.View().Phase == Synced {
			t.Error("synced before its version is known")
		}
		announced = version
		c.until(versionPatience, "it is synced", func() bool { return late.View().Phase == Synced })
	}
}

func TestFirstSyncEndsWhileTheNewNodeSendsMuch(t *testing.T) {
	withCluster(t, 2, 1, func(_ *testing.T, c *cluster, _ []*testNode) {
		late, value := c.start("b"), uint64(0)
		c.until(syncTimeout/2, "it is synced", func() bool {
			value++
			for key := range uint32(300) { // several packets in each round
				late.set(key, value)
			}
			return late.View().Phase == Synced
		})
	})
}

// A link that loses some packets is not treated as one that is down.
func TestSomeLossDelaysLittle(t *testing.T) {
	withCluster(t, 9, 2, func(t *testing.T, c *cluster, ns []*testNode) {
		c.link = link{loss: 0.1}
		var most time.Duration
		for i := range 300 {
			ns[0].set(uint32(i), 1)
			most = max(most, c.equal(2*time.Second))
			c.run(100 * time.Millisecond)
		}
		t.Log(most)
		if most > 500*time.Millisecond {
			t.Errorf("a change waited %v", most)
		}
	})
}

func TestLagIsThatOfTheSlowestChange(t *testing.T) {
	withCluster(t, 8, 2, func(t *testing.T, c *cluster, ns []*testNode) {
		for i := range 500 {
			ns[0].set(uint32(i), 1)
			c.run(20 * time.Millisecond)
			if lag := ns[0].member("b").Lag; lag > 250*time.Millisecond {
				t.Fatalf("lag %v under steady load", lag)
			}
		}
	})
}

func TestQueuesStayBounded(t *testing.T) {
	seeds.SkipSlow(t)
	withCluster(t, 9, 3, func(t *testing.T, c *cluster, ns []*testNode) {
		for _, n := range ns[:2] {
			c.cut(n, ns[2])
		}
		for step := range 30 { // 600,000 changes of 20,000 items, and as many that b could relay
			for key := range uint32(20_000) {
				ns[0].set(key, uint64(step+1))
			}
			c.run(time.Second)
		}
		for _, n := range ns[:2] {
			for _, p := range n.peers {
				listed := p.queued()
				for _, q := range p.relayPending {
					listed += len(q.ids)
				}
				if listed > 50_000 {
					t.Errorf("%s lists %d items for %s", n.name, listed, p.Node)
				}
			}
		}
		if got := len(ns[2].View().Members); got != 3 {
			t.Errorf("%d members during the cut, want 3", got)
		}
		clear(c.cuts)
		c.equal(10 * time.Second)
	})
}

func TestFullQueueMeansEverythingIsSent(t *testing.T) {
	seeds.SkipSlow(t)
	defer func(old int) { maxQueued = old }(maxQueued)
	maxQueued = 10_000
	withCluster(t, 9, 2, func(t *testing.T, c *cluster, ns []*testNode) {
		c.cut(ns[0], ns[1])
		const items = 60_000
		for key := range uint32(items) {
			ns[0].set(key, 3)
		}
		c.run(10 * time.Second)
		if listed := ns[0].byName["b"].queued(); listed > 10_000 {
			t.Errorf("%d items are listed", listed)
		}
		if lag := ns[0].member("b").Lag; lag < 9*time.Second {
			t.Errorf("lag %v after 10 s of silence", lag)
		}
		if ns[0].dropped[DropBacklog] == 0 {
			t.Error("not counted")
		}
		clear(c.cuts)
		c.until(20*time.Second, "it has them", func() bool { return len(ns[1].keys) == items })
		ns[0].set(5, 9)
		c.equal(time.Second)
	})
}

// Items that are too large for a packet go by stream. Other items overtake them.
func TestLargeItemsDelayNoOthers(t *testing.T) {
	withCluster(t, 12, 2, func(t *testing.T, c *cluster, ns []*testNode) {
		c.link = link{delay: 300 * time.Millisecond}
		for step := range uint32(100) {
			for i := range uint32(20) {
				ns[0].set(largeKeys+i, uint64(step+1))
			}
			ns[0].set(step, 1)
			c.run(50 * time.Millisecond)
			if step >= 10 && ns[1].all()[step-10] == 0 {
				t.Fatalf("small item %d is late", step-10)
			}
		}
		c.equal(5 * time.Second)
	})
}

// An acknowledged stream does not prove that the peer heard us recently, because it may have been
// in transit for long. The packets before it must still advance ProvenAt, even if the newest frame
// is always a stream.
func TestStreamsHideNoProof(t *testing.T) {
	withCluster(t, 14, 2, func(t *testing.T, c *cluster, ns []*testNode) {
		for step := range uint64(100) {
			ns[0].set(largeKeys, step+1)
			c.run(50 * time.Millisecond)
			if m := ns[0].member("b"); c.now.Sub(m.ProvenAt) > 300*time.Millisecond {
				t.Fatalf("nothing proves for %v that b hears a", c.now.Sub(m.ProvenAt))
			}
		}
	})
}

func TestIdleFrameIsSmall(t *testing.T) {
	withCluster(t, 10, 3, func(t *testing.T, c *cluster, ns []*testNode) {
		c.run(2 * time.Second)
		frames, bytes := ns[0].frames, ns[0].bytes
		c.run(10 * time.Second)
		frames, bytes = ns[0].frames-frames, ns[0].bytes-bytes
		if frames != 400 {
			t.Errorf("%d frames to two peers in 200 rounds", frames)
		}
		if each := bytes / frames; each > 130 {
			t.Errorf("%d bytes an idle frame", each)
		}
	})
}

func TestAuditRepairsDifferences(t *testing.T) {
	c := newCluster(t, 12)
	c.setup = func(cfg *Config) { cfg.AuditEvery = 20 * time.Second }
	c.grow(3)
	for step := range 600 { // a minute of changes: some audits, no repair
		for i, n := range c.nodes {
			n.set(uint32(step%97), uint64(step*3+i))
		}
		c.run(100 * time.Millisecond)
	}
	repairs := func() (sum int) {
		for _, n := range c.nodes {
			sum += n.repairs
		}
		return sum
	}
	c.equal(time.Second)
	if n := repairs(); n != 0 {
		t.Errorf("%d repairs in a healthy cluster", n)
	}
	c.nodes[0].plant(5, 1<<30)
	c.nodes[1].plant(2000, 9)
	c.equal(2 * time.Minute)
	if n := repairs(); n < 2 || n > 6 {
		t.Errorf("%d repairs of 2 differences", n)
	}
}

// The new node c syncs from a while it is cut off from b. Meanwhile, b may deliver an item to a
// without knowing that c needs it too. An early audit after the partition must bring that item to c.
func TestANodeThatSyncedDuringAPartitionIsAuditedSoonAfter(t *testing.T) {
	withCluster(t, 13, 2, func(t *testing.T, c *cluster, ns []*testNode) {
		late := c.start("c")
		c.cut(late, ns[1])
		c.run(10 * time.Second)
		for _, n := range ns {
			n.plant(5, 7)
		}
		c.do([]string{"heal"})
		c.equal(15 * time.Second)
	})
}
