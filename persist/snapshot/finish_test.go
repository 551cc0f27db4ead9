package snapshot

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
)

// slow is a store that delays its writes. During the delay it ignores the context, as the disk
// does, unless the field heeds is set.
type slow struct {
	*memory
	each  time.Duration
	heeds bool
}

func (s *slow) Put(ctx context.Context, values []persist.Value) error {
	time.Sleep(s.each)
	if !s.heeds {
		ctx = context.WithoutCancel(ctx)
	}
	return s.memory.Put(ctx, values)
}

// fullToy returns a state with an entry in every segment.
func fullToy() *toy {
	y := newToy(toySegments)
	for i := range toySegments {
		y.raise(i, "x", i+1)
	}
	return y
}

func hangs(string, int) fault { return fault{hang: true} }

func TestACleanStopTakesAsLongAsItGoesOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, y := &slow{newMemory("disk", 0), time.Minute, false}, fullToy()
		cfg := toyConfig(y, newMemory("kv", 0), nil, nil)
		cfg.Disk = disk
		h := mustNew(t, cfg)
		for i := range h.segments {
			h.segments[i].size = groupBytes // make each segment a group of its own
		}
		done := make(chan error, 1)
		go func() { done <- h.Finish(t.Context()) }()
		for i := range toySegments {
			time.Sleep(time.Minute - time.Second)
			if got, want := h.Stats().Finishing, (persist.Finishing{Store: "disk", Segments: i, Of: toySegments}); got != want {
				t.Errorf("after %d minutes it tells %v", i+1, got)
			}
			time.Sleep(time.Second)
		}
		if err := errors.Join(<-done, contentOf(disk.memory).lacks(y.content())); err != nil {
			t.Error(err)
		}
	})
}

// Writing 12 MiB to KV takes longer than Finish's timeout for a small call.
func TestACleanStopHasTimeForALargeSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &large{toy: fullToy(), count: 1, size: segment.MaxPayload}
		cfg := toyConfig(l.toy, nil, nil, nil)
		cfg.State, cfg.Primary = l, &slow{newMemory("kv", time.Minute), 2 * finishCall, true}
		if err := mustNew(t, cfg).Finish(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// Neither KV nor Redis responds. The disk is written before they are called, and Finish does not
// wait for them repeatedly.
func TestStoresThatHangHoldUpNoStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kv, redis, disk, y := newMemory("kv", time.Minute), newMemory("redis", 0), newMemory("disk", 0), fullToy()
		cfg := toyConfig(y, kv, redis, disk)
		var log bytes.Buffer
		cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		h := mustNew(t, cfg)
		disk.setFault(func(string, int) fault {
			for i := range h.segments {
				h.segments[i].size = groupBytes // make each segment a group of its own
			}
			return fault{}
		})
		kv.setFault(hangs)
		redis.setFault(hangs)
		time.AfterFunc(time.Second, func() {
			if err := contentOf(disk).lacks(y.content()); err != nil {
				t.Errorf("a second after the stop: %v", err)
			}
		})
		began := time.Now()
		if err := h.Finish(t.Context()); err != nil {
			t.Error(err)
		}
		if took := time.Since(began); took > 2*finishCall {
			t.Errorf("it took %v", took)
		}
		if !strings.Contains(log.String(), "only on this node's disk") {
			t.Errorf("the log does not say where the snapshot is:\n%s", &log)
		}
	})
}

// Somebody has deleted snapshot files, and the state has not changed since. Finish must still
// notice the loss and write them again.
func TestAStopNoticesALoss(t *testing.T) {
	disk, y := newMemory("disk", 0), fullToy()
	cfg := toyConfig(y, newMemory("kv", 0), nil, nil)
	cfg.Disk = looking{disk}
	h := mustNew(t, cfg)
	if err := h.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	disk.clear()
	if err := errors.Join(h.Finish(t.Context()), contentOf(disk).lacks(y.content())); err != nil {
		t.Error(err)
	}
}

// A disk that cannot be checked does not make Finish fail, because KV also has all segments.
func TestADiskThatCannotBeCheckedIsNoLoss(t *testing.T) {
	disk := newMemory("disk", 0)
	cfg := toyConfig(fullToy(), newMemory("kv", 0), nil, nil)
	cfg.Disk = looking{disk}
	h := mustNew(t, cfg)
	for range 2 {
		if err := h.Snapshot(t.Context()); err != nil {
			t.Error(err)
		}
		disk.failing(persist.Failed)
	}
}

// If no store accepts a segment, Finish retries for a few seconds and then names the segment in its
// error.
func TestAStopSaysWhatIsStoredNowhere(t *testing.T) {
	var last time.Time
	for name, c := range map[string]struct {
		fault func(string, int) fault
		after time.Duration // time after which the store works again
		ok    bool
	}{
		"fails":           {func(string, int) fault { return fault{err: &persist.Error{Store: "kv", Err: errDown}} }, time.Hour, false},
		"fails at first":  {func(string, int) fault { return fault{err: &persist.Error{Store: "kv", Err: errDown}} }, 3 * time.Second, true},
		"does not answer": {hangs, time.Hour, false},
		"takes one segment in two seconds": {func(string, int) fault {
			return fault{fails: func(string) *persist.Error {
				if time.Since(last) < 2*time.Second {
					return &persist.Error{Store: "kv", Err: errDown}
				}
				last = time.Now()
				return nil
			}}
		}, time.Hour, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				kv, y := newMemory("kv", time.Minute), fullToy()
				disk := newMemory("disk", 0)
				disk.failing(persist.Failed)
				h := mustNew(t, toyConfig(y, kv, nil, disk))
				kv.setFault(c.fault)
				heal := time.AfterFunc(c.after, func() { kv.setFault(nil) })
				defer heal.Stop()
				began := time.Now()
				err := h.Finish(t.Context())
				if c.ok != (err == nil) || err != nil && !strings.Contains(err.Error(), "4 segments are not stored (first: 00)") {
					t.Errorf("it says %v", err)
				}
				if !c.ok && name == "fails" && !errors.Is(err, errDown) {
					t.Errorf("%v does not say why", err)
				}
				if took := time.Since(began); took > finishGiveUp+2*finishCall {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}
