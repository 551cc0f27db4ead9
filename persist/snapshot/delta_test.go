package snapshot

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
)

// chained is a node with deltas and all three stores.
type chained struct {
	t               *testing.T
	y               *deltaToy
	h               *Manager
	kv, redis, disk *memory
	number          int
	erasures        uint64
}

// withChain runs a test on a node that has written its bases and two deltas.
func withChain(t *testing.T, test func(t *testing.T, c *chained)) {
	synctest.Test(t, func(t *testing.T) {
		c := &chained{t: t, kv: newMemory("kv", 60*time.Second), redis: newMemory("redis", 0), disk: newMemory("disk", 0)}
		cfg := toyConfig(newToy(toySegments), c.kv, c.redis, c.disk)
		cfg.Erasures = func() uint64 { return c.erasures }
		c.y = withDeltas(&cfg)
		c.h = mustNew(t, cfg)
		c.save()
		time.Sleep(c.kv.lag) // a snapshot writes the bases again until KV lists them
		c.save()
		c.save()
		if deltasIn(c.kv) != 2 || deltasIn(c.disk) != 2 {
			t.Fatalf("kv got %v, disk %v", c.kv.puts(), c.disk.puts())
		}
		test(t, c)
	})
}

func (c *chained) change() {
	c.number++
	for i := range toySegments {
		c.y.raise(i, "x", c.number)
	}
}

// save changes all segments, and takes a snapshot.
func (c *chained) save() {
	c.t.Helper()
	c.change()
	if err := c.h.Snapshot(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
}

func (c *chained) expectComplete(stores ...*memory) {
	c.t.Helper()
	if err := contentOf(stores...).lacks(c.y.content()); err != nil {
		c.t.Errorf("%s: %v", stores[0].name, err)
	}
}

func lastPut(m *memory) []string { return m.puts()[len(m.puts())-1] }

func TestChainsLevelOffWithoutDeletesInKV(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		const saves, longest = 720, toySegments * deltasPerSegment
		defer run(t, c.h)()
		for range saves {
			c.change()
			time.Sleep(10 * time.Second)
			if kv, disk := deltasIn(c.kv), deltasIn(c.disk); kv > longest+8 || disk > longest { // 8 deltas are written during the lag
				t.Fatalf("kv holds %d deltas, and the disk %d", kv, disk)
			}
		}
		time.Sleep(15 * time.Second)
		c.expectComplete(c.kv)
		c.expectComplete(c.disk)
		if writes := len(slices.Concat(c.kv.puts()...)); writes > saves*(deltasPerSegment+1)/deltasPerSegment || c.kv.count("delete") > 0 {
			t.Errorf("%d writes and %d deletes for %d saves", writes, c.kv.count("delete"), saves)
		}
	})
}

func TestBasesReplaceADeltaThatWouldSaveLittle(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		c.y.raise(2, "alone", 1)
		if err := c.h.Snapshot(t.Context()); err != nil || !slices.Equal(lastPut(c.kv), []string{"rating_bucket:02:a:0000000000000001"}) {
			t.Errorf("one small segment: %v, %v", lastPut(c.kv), err)
		}
		c.y.estimate = toySegments * minChainBytes
		c.save()
		if put := lastPut(c.kv); len(put) != toySegments || slices.ContainsFunc(put, isDeltaKey) {
			t.Errorf("a large delta: %v", put)
		}
	})
}

func TestARemovalRewritesOnlyItsSegment(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		c.y.whole = 1 << 3
		c.save()
		want := []string{"rating_bucket:00:a:0000000000000001.32770", "rating_bucket:03:a:0000000000000001"}
		if got := slices.Sorted(slices.Values(lastPut(c.kv))); !slices.Equal(got, want) {
			t.Errorf("wrote %v", got)
		}
	})
}

func TestTheFallbackGetsBasesInTheSaveWhoseDeltaFails(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		c.kv.failing(persist.Failed)
		c.save()
		c.expectComplete(c.redis)
		if deltasIn(c.redis) != 0 || deltasIn(c.disk) != 3 {
			t.Errorf("redis got %v, disk %v", c.redis.puts(), c.disk.puts())
		}
	})
}

func TestALostDeltaIsNoticed(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		c.kv.remove([]persist.Entry{{Key: lastPut(c.kv)[0]}})
		time.Sleep(2 * time.Minute)
		c.h.reconcile(t.Context())
		if err := c.h.Snapshot(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expectComplete(c.kv)
	})
}

func TestAnErasureRemovesAllDeltas(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		c.erasures++
		c.save()
		if deltasIn(c.disk) != 0 {
			t.Errorf("the disk still has %d deltas", deltasIn(c.disk))
		}
		defer run(t, c.h)()
		time.Sleep(4 * time.Minute)
		if deleted := c.h.Stats().Stores[0].Deleted; deltasIn(c.kv) != 0 || deleted != 2 {
			t.Errorf("kv still has %d deltas, and %d count as deleted", deltasIn(c.kv), deleted)
		}
		c.expectComplete(c.kv)
	})
}

// A restart expects as many values as the last confirmed checkpoint has counted.
func TestLocalDeltasStayUntilACheckpointNoLongerCountsThem(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		counted, _ := c.h.LocalValues(1)
		if counted != toySegments+2 {
			t.Errorf("%d values are counted", counted)
		}
		c.y.uncertain, c.y.whole = errors.New("the log is not truncated"), 1<<toySegments-1
		c.save()
		c.h.reconcile(t.Context())

		cfg := toyConfig(newToy(toySegments), c.kv, nil, c.disk)
		cfg.Writer = 2
		withDeltas(&cfg)
		next := mustNew(t, cfg)
		if _, err := next.Restore(t.Context()); err != nil {
			t.Fatal(err)
		}
		if found, ok := next.LocalValues(1); found != counted || !ok {
			t.Errorf("a restart finds %d of %d values", found, counted)
		}

		c.y.uncertain = nil
		if err := c.h.Snapshot(t.Context()); err != nil || deltasIn(c.disk) != 0 {
			t.Errorf("%d deltas are left, %v", deltasIn(c.disk), err)
		}
	})
}

func TestAfterACleanStopNoDeltaIsRead(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		if err := c.h.Finish(t.Context()); err != nil || deltasIn(c.disk) != 0 {
			t.Errorf("the disk has %d deltas, %v", deltasIn(c.disk), err)
		}
		time.Sleep(2 * time.Minute)
		y := newToy(toySegments)
		cfg := toyConfig(y, c.kv, nil, nil)
		cfg.Writer = 2
		withDeltas(&cfg)
		found, err := mustNew(t, cfg).Restore(t.Context())
		if err = errors.Join(err, y.content().lacks(c.y.content())); err != nil || found.Values != toySegments {
			t.Errorf("read %d values, %v", found.Values, err)
		}
	})
}

func TestTheChainOfAnEarlierRunIsDeleted(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		withChain(t, func(t *testing.T, c *chained) {
			const spoilt = "rating_bucket:01:a:0000000000000001"
			if damaged {
				c.kv.apply([]persist.Value{{Key: spoilt, Version: 2, Data: []byte("damaged")}})
			}
			cfg := toyConfig(newToy(toySegments), c.kv, c.redis, c.disk)
			cfg.Writer = 2
			withDeltas(&cfg)
			next := mustNew(t, cfg)
			if _, err := next.Restore(t.Context()); err != nil {
				t.Fatal(err)
			}
			defer run(t, next)()
			time.Sleep(6 * time.Minute)
			for _, store := range []*memory{c.kv, c.disk} {
				c.expectComplete(store)
				for key := range store.values() {
					if strings.Contains(key, ":0000000000000001") && !(damaged && key == spoilt) {
						t.Errorf("%s still has %s", store.name, key)
					}
				}
			}
		})
	}
}

// Memory holds only one group at a time, so a delta that is larger is written in pieces.
func TestALargeDeltaIsSplitBySegments(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		for i := range c.h.segments {
			c.h.segments[i].size = 4 * groupBytes
		}
		c.y.estimate = 2 * groupBytes
		before := len(c.kv.puts())
		c.save()
		if puts := c.kv.puts()[before:]; len(puts) != 2 || deltasIn(c.kv) != 4 {
			t.Errorf("wrote %v", puts)
		}
		c.expectComplete(c.kv)
		c.expectComplete(c.disk)
	})
}

// After a write without an answer, the next bases get another part number. They must still hide the
// older deltas.
func TestABaseUnderAnotherNumberSupersedesDeltas(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		for i := range c.h.segments {
			c.h.segments[i].block(0, time.Now())
		}
		c.y.whole = 1<<toySegments - 1
		c.save()
		time.Sleep(2 * time.Minute)
		cfg := toyConfig(newToy(toySegments), c.kv, nil, nil)
		cfg.Writer = 2
		withDeltas(&cfg)
		if found, err := mustNew(t, cfg).Restore(t.Context()); err != nil || found.Values != 2*toySegments {
			t.Errorf("read %d values, want only the old and the new bases: %v", found.Values, err)
		}
	})
}

func TestAnEarlierRunIsDeletedOnceTheDiskWorks(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		cfg := toyConfig(newToy(toySegments), c.kv, nil, c.disk)
		cfg.Writer = 2
		withDeltas(&cfg)
		next := mustNew(t, cfg)
		c.disk.failing(persist.Failed)
		_, _ = next.Restore(t.Context())
		for range 3 {
			if err := next.Snapshot(t.Context()); err != nil {
				t.Fatal(err)
			}
			c.disk.setFault(nil)
		}
		if len(c.disk.values()) != toySegments || deltasIn(c.disk) != 0 {
			t.Errorf("the disk has %d values, of which %d are deltas", len(c.disk.values()), deltasIn(c.disk))
		}
		c.expectComplete(c.disk)
	})
}

// cramped is a store with little free space.
type cramped struct {
	*memory
	free int64
}

func (c *cramped) FreeSpace() int64 { return c.free }

func TestDeltasLeaveRoomForAnotherCopyOfTheBases(t *testing.T) {
	withChain(t, func(t *testing.T, c *chained) {
		small := &cramped{c.disk, 100 * blockSize}
		c.h.targets[disk].store = small
		c.save()
		if deltasIn(c.disk) != 3 {
			t.Fatalf("with enough space, the disk got %v", lastPut(c.disk))
		}
		small.free = toySegments * blockSize
		c.save()
		if deltasIn(c.disk) != 0 {
			t.Errorf("the disk still has %d deltas, and got %v", deltasIn(c.disk), lastPut(c.disk))
		}
		c.expectComplete(c.disk)
	})
}
