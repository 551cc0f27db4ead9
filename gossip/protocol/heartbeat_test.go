package protocol

import (
	"testing"
	"time"
)

func TestIdleNodesSkipEveryOtherRound(t *testing.T) {
	for maxSilence, want := range map[time.Duration]int{600 * time.Millisecond: 20, 300 * time.Millisecond: 40} {
		c := newCluster(t, 1)
		c.setup = func(cfg *Config) { cfg.MaxSilence = maxSilence }
		nodes := c.grow(3)
		a, b := nodes[0], nodes[1]
		framesInASecond := func() int {
			before := a.frames
			c.run(time.Second)
			return a.frames - before
		}
		for round := range 2 { // make the change once in a skipped round, and once in a round with a heartbeat
			c.run(5*time.Second + time.Duration(round)*50*time.Millisecond)
			if got := framesInASecond(); got != want {
				t.Errorf("MaxSilence %v: %d frames in an idle second, want %d", maxSilence, got, want)
			}
			a.set(uint32(round), 7)
			c.run(52 * time.Millisecond)
			if b.all()[uint32(round)] != 7 {
				t.Errorf("MaxSilence %v: a change has not arrived within a round", maxSilence)
			}
			c.run(48 * time.Millisecond)
		}
		c.run(5 * time.Second)
		c.crash(nodes[2])
		c.run(time.Second)
		if got := framesInASecond(); got != 40 {
			t.Errorf("MaxSilence %v: %d frames in a second while a member is missing, want 40", maxSilence, got)
		}
	}
}

func TestALargeClusterSendsFewHeartbeatsButHoldsNothingBack(t *testing.T) {
	c := newCluster(t, 1)
	c.setup = func(cfg *Config) {
		cfg.MaxSilence = 600 * time.Millisecond
	}
	nodes := c.grow(largeCluster + 1)
	a, b := nodes[0], nodes[1]
	c.run(3 * time.Second)
	before := a.frames
	c.run(time.Second)
	if got, want := a.frames-before, largeCluster*5; got != want {
		t.Errorf("%d frames in a second, want %d: 5 to each peer", got, want)
	}
	for key := range uint32(sparseRounds) {
		a.set(key, 7)
		c.run(110 * time.Millisecond)
		if b.all()[key] != 7 || a.member("b").Lag != 0 {
			t.Errorf("change %d was not acknowledged within two rounds", key)
		}
		c.lose[[2]string{"a", "b"}] = 1
		a.set(key, 8)
		c.run(260 * time.Millisecond)
		if b.all()[key] != 8 {
			t.Errorf("change %d was not repeated within five rounds", key)
		}
	}
}
