package protocol

import (
	"slices"
	"testing"
	"time"
)

// loader is a node without data of its own.
type loader struct {
	*testNode
	data    Data
	read    uint64
	sources []Source // each that it has reported, after Searching
}

func (c *cluster) startWith(name string, data Data, saved ...Entry) *loader {
	l := &loader{data: data}
	c.setup = func(cfg *Config) {
		cfg.Data = func() (Data, uint64) {
			if l.testNode != nil && l.load.Source != Searching {
				l.sources = slices.Compact(append(l.sources, l.load.Source))
			}
			return l.data, l.read
		}
	}
	l.testNode = c.start(name, saved...)
	c.setup = nil
	return l
}

// reports waits for the last of the sources, and checks that the node has reported no others.
func (l *loader) reports(within time.Duration, want ...Source) {
	l.c.t.Helper()
	l.c.until(within, l.name+" reports the last source", func() bool { return len(l.sources) >= len(want) })
	if !slices.Equal(l.sources, want) {
		l.c.fail("%s reported the sources %v, want %v", l.name, l.sources, want)
	}
}

func (l *loader) is(phase Phase, atLeastItems int) {
	l.c.t.Helper()
	if l.View().Phase != phase || len(l.keys) < atLeastItems {
		l.c.fail("%s should be %v with %d items", l.name, phase, atLeastItems)
	}
}

func (s *items) fill(count int) {
	for key := range count {
		s.plant(uint32(key), 1)
	}
}

// keepsChanging changes count items in each round.
func (n *testNode) keepsChanging(first uint32, count int) {
	for i := range count {
		n.set(first+uint32(i), uint64(n.c.now.UnixMilli()))
	}
	n.c.after(50*time.Millisecond, func() { n.keepsChanging(first, count) })
}

const manyItems = 60_000

// slowCluster returns nodes whose data takes more than half a minute to send.
func slowCluster(t *testing.T, nodes int) (*cluster, *testNode) {
	c := newCluster(t, 1)
	c.link.delay, c.streamRate = 75*time.Millisecond, 20_000
	for _, n := range c.grow(nodes) {
		n.fill(manyItems)
	}
	return c, c.nodes[0]
}

func TestALoadOverANarrowLinkEndsWhenItIsDone(t *testing.T) {
	for _, data := range []Data{NoData, StoredData, ReadingData} {
		c, _ := slowCluster(t, 2)
		l := c.startWith("e", data)
		if data == StoredData {
			l.fill(manyItems)
		}
		c.run(25 * time.Second)
		l.is(Syncing, 1)
		if got := l.View().Load; got.From == "" || got.Items == 0 || got.Items >= manyItems || got.Total != manyItems {
			t.Errorf("halfway: %+v", got)
		}
		l.reports(time.Minute, Delivering, Delivered)
		l.is(Synced, manyItems)
	}
}

func TestANodeWithItsOwnDataStopsWaiting(t *testing.T) {
	c, _ := slowCluster(t, 1)
	l := c.startWith("e", OwnData)
	c.run(syncTimeout + 100*time.Millisecond)
	l.is(Synced, 0)
}

func TestALoadAdvancesBeforeThePeerKnowsTheVersion(t *testing.T) {
	c, a := slowCluster(t, 1)
	a.cfg.Announced = announcing(0)
	l := c.startWith("e", StoredData)
	l.fill(manyItems)
	l.reports(time.Minute, Delivering, Delivered)
}

func TestNewChangesAreNoProgress(t *testing.T) {
	for _, version := range []int{0, Version} {
		c, a := slowCluster(t, 1)
		a.cfg.Announced = announcing(version)
		a.keepsChanging(0, 3)
		c.streamRate = 1
		l := c.startWith("e", NoData)
		l.reports(syncTimeout+time.Second, Delivering, Stalled)
		l.is(Synced, 3)
		c.streamRate = 0
		l.reports(20*time.Second, Delivering, Stalled, Delivering, Delivered)
		l.is(Synced, manyItems)
	}
}

func TestALoadEndsUnderLiveTraffic(t *testing.T) {
	defer func(old int) { maxQueued = old }(maxQueued)
	maxQueued = 50_000
	c, a := slowCluster(t, 1)
	c.streamRate = 1 << 20
	a.keepsChanging(largeKeys, 1)
	l := c.startWith("e", NoData)
	c.run(300 * time.Millisecond)
	for i := 0; i < 20 && l.load.Source != Delivered; i++ {
		for key := range maxQueued + 1 {
			a.set(uint32(key), uint64(i+2))
		}
		c.run(300 * time.Millisecond)
	}
	l.reports(100*time.Millisecond, Delivering, Delivered)
	c.until(time.Minute, "the dropped changes arrive", func() bool { return l.values[l.id(7)] == a.values[7] })
}

func TestEmptyNodesDoNotSatisfyEachOther(t *testing.T) {
	c, a := slowCluster(t, 1)
	both := []*loader{c.startWith("e", NoData), c.startWith("f", NoData)}
	c.run(20 * time.Second)
	c.cut(a, both[0].testNode)
	c.cut(a, both[1].testNode)
	for _, l := range both {
		l.reports(syncTimeout, Delivering, Unreachable)
	}
	c.run(10 * time.Second)
	clear(c.cuts)
	c.streamRate = 0
	for _, l := range both {
		l.reports(time.Minute, Delivering, Unreachable, Delivering, Delivered)
		l.is(Synced, manyItems)
	}
}

func TestASourceThatLeavesHalfwayIsUnreachable(t *testing.T) {
	c, a := slowCluster(t, 1)
	l := c.startWith("e", NoData)
	c.run(10 * time.Second)
	a.Leave(c.now, false)
	l.reports(syncTimeout, Delivering, Unreachable)
	c.run(time.Minute)
	l.reports(0, Delivering, Unreachable)
}

func TestASourceThatIsReplacedHalfwayIsNotNeeded(t *testing.T) {
	c, a := slowCluster(t, 1)
	l := c.startWith("e", NoData)
	c.run(10 * time.Second)
	c.crash(a)
	l.reports(syncTimeout, Delivering, Unreachable)
	c.streamRate = 0
	c.startWith("a", NoData, a.entries...)
	l.reports(time.Minute, Delivering, Unreachable, NotNeeded)
}

func TestANodeThatLacksAStoreOffersNoCopy(t *testing.T) {
	c := newCluster(t, 1)
	a := c.startWith("a", UnreadData)
	a.fill(10)
	c.run(time.Second)
	l := c.startWith("e", UnreadData)
	l.reports(syncTimeout, Delivering, NotNeeded)
	l.is(Synced, 10)
	a.data = OwnData
	l.reports(syncTimeout, Delivering, NotNeeded, Delivering, Delivered)
}

func TestANodeWithoutAStoreDoesNotVouchForIt(t *testing.T) {
	c := newCluster(t, 1)
	a := c.startWith("a", UnreadData)
	a.cfg.Stores = func() (all, unread Stores) { return 3, 2 }
	a.fill(10)
	c.run(time.Second)
	l := c.startWith("e", NoData)
	c.run(syncTimeout)
	if own, peer := l.View().Load, a.View().Load; own.Unread != 2 || peer.Source != NotNeeded {
		t.Errorf("the empty node has %+v, and its peer %+v", own, peer)
	}
}

func TestAReturningNodeCatchesUpWhileItsSyncAdvances(t *testing.T) {
	c, a := slowCluster(t, 1)
	a.keepsChanging(0, 3)
	l := c.startWith("e", OwnData)
	want := func(when string, advances bool) {
		t.Helper()
		if got, served := l.View().Load.IsCatchingUp, a.View().Members[1].IsSyncing; got != advances || served != advances {
			t.Errorf("%s: IsCatchingUp is %v, and IsSyncing %v", when, got, served)
		}
	}
	c.run(syncTimeout + 5*time.Second)
	want("during a slow sync", true)
	c.streamRate = 1
	c.run(catchUpTimeout + syncTimeout)
	want("with only new changes", false)
	c.streamRate = 0
	c.run(time.Minute)
	want("at the end", false)
	l.is(Synced, manyItems)
}

func TestNodesThatRestartTogetherDoNotCatchUp(t *testing.T) {
	c, a := slowCluster(t, 2)
	c.nodes = nil
	both := []*loader{c.startWith("a", OwnData, a.entries...), c.startWith("b", OwnData, a.entries...)}
	for _, l := range both {
		l.fill(manyItems)
	}
	c.run(syncTimeout + time.Second)
	for _, l := range both {
		if v := l.View(); !v.AwaitsSync || v.Load.IsCatchingUp {
			t.Errorf("%s: %+v", l.name, v.Load)
		}
	}
}

func TestALoadWaitsForAPeerThatReadsItsStores(t *testing.T) {
	c := newCluster(t, 1)
	a, l := c.startWith("a", ReadingData), c.startWith("e", NoData)
	for range 45 {
		a.read++
		a.fill(int(a.read))
		c.run(time.Second)
	}
	l.is(Syncing, 0)
	a.data = OwnData
	l.reports(time.Second, Delivering, Delivered)
	l.is(Synced, 45)
}

func TestAPeerWithAHungStoreDoesNotStallALoad(t *testing.T) {
	c := newCluster(t, 1)
	c.startWith("a", ReadingData)
	l := c.startWith("e", NoData)
	l.reports(syncTimeout+time.Second, Delivering, Unreachable)
	l.is(Synced, 0)
}

func TestNodesThatAllRestartDoNotWaitForEachOther(t *testing.T) {
	for data, within := range map[Data]time.Duration{NoData: syncPreferred, StoredData: syncTimeout} {
		c, a := slowCluster(t, 2)
		c.nodes = nil
		both := []*loader{c.startWith("a", data, a.entries...), c.startWith("b", data, a.entries...)}
		for _, l := range both {
			if data == StoredData {
				l.fill(manyItems)
			}
		}
		c.run(within + time.Second)
		for _, l := range both {
			l.is(Synced, 0)
			if l.sources[0] != NotNeeded {
				t.Errorf("data %d: %s reported %v", data, l.name, l.sources)
			}
		}
	}
}

func TestDeadPeersAreUnreachableAfterALease(t *testing.T) {
	c, a := slowCluster(t, 1)
	c.crash(a)
	l := c.startWith("e", NoData, a.entries...)
	l.reports(l.cfg.Lease+200*time.Millisecond, Unreachable)
	c.run(syncAlone - l.cfg.Lease)
	l.is(Synced, 0)
}

func TestADistantPeerGetsManyStreams(t *testing.T) {
	c := newCluster(t, 1)
	c.link.delay = 150 * time.Millisecond
	a := c.start("a")
	for key := range uint32(10_000) { // 24 MB, which takes 15 s at firstWindow
		a.plant(largeKeys+key, 1)
	}
	c.startWith("e", NoData).reports(7*time.Second, Delivering, Delivered)
}
