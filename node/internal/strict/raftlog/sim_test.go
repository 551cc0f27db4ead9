package raftlog

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"testing"
	"time"
)

func long() bool { return os.Getenv("OPENCLAW_LONG") != "" }

// The seed fixes the faults. The schedule of goroutines still varies.
func TestRandomFaultsLoseNoAppliedEntry(t *testing.T) {
	seeds := uint64(20)
	if long() {
		seeds = 500
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, func(c *cluster) { playFaults(c, rand.New(rand.NewPCG(seed, 0))) })
		})
	}
}

func playFaults(c *cluster, random *rand.Rand) {
	names := []string{"a", "b", "c", "d", "e"}
	upTo := func(ms int) time.Duration { return time.Duration(random.IntN(ms*1000)) * time.Microsecond }
	heal := func() {
		set(c, &c.drop, nil)
		for _, name := range names {
			n := c.nodes[name]
			c.with(func() { n.cut, n.diskErr, n.applyErr, n.syncTime, n.copyTime = false, nil, nil, upTo(40), upTo(500) })
			if n.replica == nil {
				c.start(n)
			}
		}
	}
	c.limits = &limits{large: 1 << 20, full: 1 << 20, keep: 3 * entryOverhead}
	c.delay = upTo(10)
	c.found(names[:3]...)
	heal()
	for range 60 {
		for range 3 {
			for _, n := range c.running() {
				c.propose(n, 1+random.IntN(3))
			}
			time.Sleep(upTo(30))
		}
		set(c, &c.relays, nil)
		if random.IntN(2) == 0 {
			set(c, &c.relays, rand.New(rand.NewPCG(random.Uint64(), 0)))
		}
		n := c.nodes[names[random.IntN(len(names))]]
		if n.replica == nil {
			c.start(n)
		}
		switch random.IntN(15) {
		case 0, 1:
			c.powerOff(c.running()...)
			heal()
			c.powerOff(n)
		case 2:
			c.powerOff(n)
		case 3:
			set(c, &n.cut, true)
		case 4:
			set(c, &n.diskErr, errInjected)
		case 5:
			set(c, &n.applyErr, errInjected)
		case 6:
			set(c, &n.syncTime, upTo(4000))
		case 7:
			c.snapshot(c.running()...)
		case 8:
			var voters []string
			for _, i := range random.Perm(len(names))[:1+random.IntN(len(names))] {
				voters = append(voters, names[i])
			}
			c.setVoters(voters...)
		case 9:
			ctx, cancel := context.WithTimeout(c.ctx, upTo(1000))
			n.replica.Leave(ctx)
			cancel()
			c.powerOff(n)
		case 10:
			loss := rand.New(rand.NewPCG(random.Uint64(), 0))
			set(c, &c.drop, func(string, string, message) bool { return loss.IntN(4) == 0 })
		case 11:
			set(c, &c.relays, nil)
			heal()
			time.Sleep(5 * time.Second)
			c.settle()
			if len(c.voters) >= 3 {
				c.powerOff(n)
				c.wipe(n)
				c.start(n)
				c.settle()
			}
		default:
			heal()
		}
		time.Sleep(upTo([]int{50, 3000}[random.IntN(2)]))
	}
	set(c, &c.relays, nil)
	heal()
	time.Sleep(15 * time.Second)
	c.commit(1, c.settle())
	c.settle()
}

func TestLogStaysBoundedWhileVoterIsDown(t *testing.T) {
	for _, memory := range []bool{false, true} {
		t.Run(fmt.Sprint("memory=", memory), func(t *testing.T) {
			simulate(t, func(c *cluster) {
				entries := 10_000_000
				if !long() || memory {
					entries = 100_000
					c.limits = &limits{large: 1 << 20, full: 8 << 20, keep: 512 << 10}
				}
				c.history, c.memory = nil, memory
				leader, followers := c.found("a", "b", "c")
				c.powerOff(followers[0])
				var disk, heap int64
				before := liveHeap()
				for round := range entries / 1000 {
					c.commit(1000, leader)
					disk = max(disk, snapshotLargeLogs(c))
					if round%(entries/20_000) == 0 {
						heap = max(heap, (liveHeap()-before)/2)
					}
				}
				c.t.Logf("%d entries: at most %d bytes on disk and %d in memory per replica", entries, disk, heap)
				if large := int64(leader.store.limits.large); disk > large/2 || heap > 3*large {
					c.t.Error("the log is too large")
				}
				c.start(followers[0])
				c.settle()
			})
		})
	}
}

// snapshotLargeLogs takes a snapshot on each running node whose store asks for one. It returns the
// size in bytes of the largest log directory before those snapshots.
func snapshotLargeLogs(c *cluster) (largest int64) {
	for _, n := range c.running() {
		largest = max(largest, dirSize(n.dir))
		if len(n.store.Large()) > 0 {
			c.snapshot(n)
		}
	}
	return largest
}

func liveHeap() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func dirSize(dir string) (size int64) {
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		if info, err := f.Info(); err == nil {
			size += info.Size()
		}
	}
	return size
}
