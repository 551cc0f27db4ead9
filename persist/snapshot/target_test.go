package snapshot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
)

// The backoff for a failing store doubles up to a limit. After an error that an operator must fix,
// it is at least a minute.
func TestHowLongAFailingStoreIsLeftAlone(t *testing.T) {
	for _, c := range []struct {
		kind  persist.Kind
		r     role
		waits []time.Duration
	}{
		{persist.Failed, primary, []time.Duration{10 * time.Second, 20 * time.Second, 40 * time.Second, time.Minute, time.Minute}},
		{persist.Failed, disk, []time.Duration{10 * time.Second, 10 * time.Second}},
		{persist.Denied, primary, []time.Duration{time.Minute, time.Minute}},
		{persist.Misconfigured, primary, []time.Duration{time.Minute}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			cfg := toyConfig(newToy(toySegments), newMemory("kv", 0), nil, newMemory("disk", 0))
			cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
			h := mustNew(t, cfg)
			store := h.targets[c.r]
			for round := range 2 {
				checkBackoff(t, h, c.r, c.kind, c.waits)
				if n := strings.Count(log.String(), "store is failing"); n != round+1 {
					t.Errorf("%d warnings of %d outages", n, round+1)
				}
				h.noteResult(c.r, nil)
				if store.ready(time.Now(), false) != true || strings.Count(log.String(), "store recovered") != round+1 {
					t.Error("it works again, and that does not show")
				}
				h.noteResult(c.r, nil)
				if strings.Count(log.String(), "store recovered") != round+1 {
					t.Error("that it works is told again")
				}
			}
			h.noteResult(c.r, &persist.Error{Kind: persist.Failed, Err: errors.New("down")})
			h.noteResult(c.r, &persist.Error{Kind: persist.Throttled, Err: errors.New("down")})
			if n := strings.Count(log.String(), "store is failing"); n != 4 {
				t.Errorf("%d warnings, want one more when it fails in another way", n)
			}
		})
	}
}

// checkBackoff reports one failure for each element of waits, and checks that the store is then
// left alone for about that long.
func checkBackoff(t *testing.T, h *Manager, r role, kind persist.Kind, waits []time.Duration) {
	t.Helper()
	store := h.targets[r]
	for i, want := range waits {
		h.noteResult(r, &persist.Error{Kind: kind, Err: errors.New("down")})
		if wait := time.Until(store.nextPut); wait < want/2 || wait > want*3/2 {
			t.Errorf("%v %d, failure %d: it waits %v, want about %v", kind, r, i+1, wait, want)
		}
		next := store.nextPut
		h.noteResult(r, &persist.Error{Kind: kind, Err: errors.New("down")})
		if store.nextPut != next {
			t.Error("a try that somebody asked for makes it wait longer")
		}
		time.Sleep(time.Until(next))
	}
}

func TestCallsAreObservedAndPausesObeyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var seen []string
		cfg := toyConfig(newToy(toySegments), newMemory("kv", 0), nil, nil)
		cfg.Observe = func(store, op, result string, took time.Duration) {
			seen = append(seen, fmt.Sprint(store, op, result, took))
		}
		h := mustNew(t, cfg)
		call := func(err error) error {
			return h.call(t.Context(), primary, "put", func(context.Context, persist.Store) error { time.Sleep(time.Second); return err })
		}
		in := func(d time.Duration) *persist.Error {
			return &persist.Error{Kind: persist.Throttled, Until: time.Now().Add(d), Err: errors.New("slow down")}
		}
		call(nil)
		call(errors.New("other"))
		call(&persist.Partial{Keys: map[string]*persist.Error{"a": in(time.Minute), "b": in(time.Hour), "c": in(2 * time.Minute)}})
		if want := []string{"kvputok1s", "kvputfailed1s", "kvputpartial1s"}; !slices.Equal(seen, want) {
			t.Errorf("observed %v, want %v", seen, want)
		}
		time.Sleep(time.Hour - 2*time.Second)
		if err := call(nil); len(seen) != 3 || err == nil {
			t.Errorf("it was called in the pause of an hour that it had asked for: %v", err)
		}
		time.Sleep(2 * time.Second)
		if err := call(in(time.Minute)); len(seen) != 4 || persist.KindOf(err) != persist.Throttled {
			t.Errorf("after the pause: %v", err)
		}
	})
}

func TestPartNumbers(t *testing.T) {
	now := time.Now()
	s := segmentState{copies: [roles]storedCopy{fallback: {parts: []int{0, 1}}}}
	s.copies[primary].parts = []int{3}
	s.block(4, now)
	for _, c := range []struct {
		n     int
		after time.Duration
		want  []int
	}{
		{1, 0, []int{2}}, // 0 and 1 belong to a copy of two parts
		{2, 0, []int{2, 5}},
		{2, abandonedFor - 1, []int{2, 5}},
		{2, abandonedFor, []int{2, 4}},
		{0, 0, []int{}},
	} {
		if got := s.partNumbers(c.n, now.Add(c.after)); !slices.Equal(got, c.want) {
			t.Errorf("%d parts after %v: %v, want %v", c.n, c.after, got, c.want)
		}
	}
	if len(s.blocked) != 0 {
		t.Errorf("%v is remembered for ever", s.blocked)
	}
	single := segmentState{copies: [roles]storedCopy{primary: {parts: []int{0}}}}
	if one, two := single.partNumbers(1, now), single.partNumbers(2, now); !slices.Equal(one, []int{0}) || !slices.Equal(two, []int{1, 2}) {
		t.Errorf("over a single part come %v and %v: one value may replace one", one, two)
	}
}

func TestForeignKeysHaveABound(t *testing.T) {
	target := newTarget(newMemory("kv", 0), time.Second, time.Minute)
	for i := range maxForeign + 10 {
		target.getOrCreate(fmt.Sprint(i))
	}
	if known := target.getOrCreate("7"); known != target.foreign["7"] || len(target.foreign) != maxForeign {
		t.Errorf("%d keys are remembered", len(target.foreign))
	}
}
