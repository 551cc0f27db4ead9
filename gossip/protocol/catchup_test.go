package protocol

import (
	"testing"
	"time"
)

// catchUpWith waits for a catch-up, and returns how many items the peer has sent meanwhile.
func (n *testNode) catchUpWith(p *testNode) (items int) {
	n.c.t.Helper()
	asked, before := n.c.now.Add(1), p.sent
	n.CatchUp(asked, p.cfg.Writer, false)
	n.c.until(10*time.Second, "the node has caught up", func() bool { return !n.member(p.name).CaughtUpTo.Before(asked) })
	return p.sent - before
}

func TestOnlyTheFirstCatchUpAndOneAfterACrashSendAllItems(t *testing.T) {
	c := newCluster(t, 1)
	nodes := c.grow(3)
	a, b, dead := nodes[0], nodes[1], nodes[2]
	for key := range uint32(100) {
		b.set(key, 1)
	}
	c.run(10 * time.Second)
	first, second := a.catchUpWith(b), a.catchUpWith(b)
	if first != 100 || second != 0 {
		t.Errorf("two catch-ups have sent %d and %d items", first, second)
	}
	b.plant(100, 1)
	c.crash(dead)
	if err := a.Forget(c.now, dead.name); err != nil {
		t.Fatal(err)
	}
	a.catchUpWith(b)
	if a.all()[100] != 1 {
		t.Error("an item that nobody has queued is missing")
	}
}

func TestACatchUpWaitsForLostPackets(t *testing.T) {
	c := newCluster(t, 1)
	nodes := c.grow(2)
	a, b := nodes[0], nodes[1]
	a.catchUpWith(b)
	c.lose[[2]string{"b", "a"}] = 3
	b.set(1, 7)
	a.catchUpWith(b)
	if a.all()[1] != 7 {
		t.Error("the change is missing")
	}
}

func TestTheStopOfThePreviousReleaseIsAHandoverOnceItsChangesHaveArrived(t *testing.T) {
	for lost := range 4 {
		c := newCluster(t, 1)
		c.setup = func(cfg *Config) { cfg.Announced = announcing(MinVersion) }
		c.link.delay = 150 * time.Millisecond
		nodes := c.grow(2)
		a, b := nodes[0], nodes[1]
		c.run(5 * time.Second)
		c.lose[[2]string{"b", "a"}] = lost
		b.set(1, 7)
		a.NoteStopping(c.now, b.cfg.Writer)
		c.until(20*time.Second, "b has handed over", func() bool { return a.member("b").HasHandedOver })
		if a.all()[1] != 7 {
			t.Errorf("with %d lost packets, the change is missing", lost)
		}
	}
}
