package cloudflare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/internal/cause"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// greedy makes calls as fast as the budget allows, until ctx ends.
func greedy(t *testing.T, ctx context.Context, c *Store) {
	for ctx.Err() == nil {
		if err := c.Put(ctx, values(1, 10)); err != nil && strings.Contains(err.Error(), "code 971") {
			t.Error(err)
		}
		if _, err := c.List(ctx, ""); err != nil {
			time.Sleep(time.Second)
		}
	}
}

// Members make as many calls as they can, and restart in various ways. No five-minute window may
// exceed Cloudflare's limit, including retries, with or without budget files.
func TestNoRestartMakesACallMore(t *testing.T) {
	tier.Full(t)
	seeds.SkipSlow(t)
	for _, story := range []restartStory{
		{name: "one in a crash loop", lives: [2]time.Duration{1500 * time.Millisecond, time.Hour}},
		{name: "all in a crash loop", lives: [2]time.Duration{4 * time.Second, 4 * time.Second}},
		{name: "all in a crash loop, without ledgers", lives: [2]time.Duration{4 * time.Second, 4 * time.Second}, forget: true},
		{name: "all at once, rested", lives: [2]time.Duration{8 * time.Minute, 8 * time.Minute}, pauses: true},
		{name: "three leave, and come back", lives: [2]time.Duration{time.Hour, 40 * time.Second}, away: 40 * time.Second},
	} {
		t.Run(story.name, func(t *testing.T) {
			if testing.Short() && story.away == 0 {
				t.Skip("one story is enough for the race detector; run go test without -short")
			}
			t.Parallel()
			synctest.Test(t, story.run)
		})
	}
}

// restartStory describes how the members of a cluster restart while they make as many calls as they
// can.
type restartStory struct {
	name   string
	lives  [2]time.Duration // lifetime of each process of the first member, and of the other members
	away   time.Duration    // how long the other members stay away after a clean stop; 0 means that processes are killed
	pauses bool             // no calls are made from minute 2 to minute 5 of every 8
	forget bool             // the members have no budget files
}

const (
	storyMembers  = 4
	storyJoinTime = 300 * time.Millisecond // time until a new process knows the number of members
	storyDuration = 17 * time.Minute
)

// run plays the story, and checks the number of calls in the busiest five minutes.
func (story restartStory) run(t *testing.T) {
	server := kv.New(kv.Config{Token: secret, Quota: 1200})
	server.Fault(kv.Fault{Kind: kv.Failure, Rate: 0.2}) // cause retries, which count against the quota too
	began, dir := time.Now(), t.TempDir()
	var up atomic.Int64
	up.Store(storyMembers)
	life := func(m int, first bool) {
		born := time.Now()
		ctx, kill := context.WithTimeout(t.Context(), min(story.lives[min(m, 1)], storyDuration-born.Sub(began)))
		defer kill()
		file := ""
		if !story.forget {
			file = filepath.Join(dir, fmt.Sprint(m))
		}
		c := clientOf(t, server.RoundTripper(), nil)
		c.budget = newBudget(func() int {
			if time.Since(born) < storyJoinTime {
				return 0
			}
			return int(up.Load())
		}, file)
		if first {
			rested(c.budget)
		}
		story.callUntilDone(t, ctx, c, began)
		if story.away > 0 {
			c.Close()
		}
	}
	var all sync.WaitGroup
	for m := range storyMembers {
		all.Go(func() {
			for first := true; time.Since(began) < storyDuration; first = false {
				life(m, first)
				if m == 0 || story.away == 0 {
					time.Sleep(50 * time.Millisecond)
					continue
				}
				up.Add(-1)
				time.Sleep(story.away)
				up.Add(1)
			}
		})
	}
	all.Wait()
	calls := server.Stats()
	n := calls.Fullest(5 * time.Minute)
	t.Logf("%d calls in %v, %d in the fullest five minutes", calls.Total(), storyDuration, n)
	if n > 1200 {
		t.Errorf("%d calls in five minutes", n)
	}
	if n < 600 {
		t.Errorf("%d calls at most: the test tests nothing", n)
	}
}

// callUntilDone makes as many calls as possible until ctx ends, except during the pauses of the story.
func (story restartStory) callUntilDone(t *testing.T, ctx context.Context, c *Store, began time.Time) {
	for ctx.Err() == nil {
		if at := time.Since(began) % (8 * time.Minute); story.pauses && at >= 2*time.Minute && at <= 5*time.Minute {
			time.Sleep(time.Second)
			continue
		}
		spell, over := context.WithTimeout(ctx, 10*time.Second)
		greedy(t, spell, c)
		over()
	}
}

// spends returns how many calls b allows within d.
func spends(t *testing.T, b *budget, d time.Duration) (n int) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	for {
		if _, err := b.wait(ctx); err != nil {
			return n
		}
		n++
	}
}

// A process without a budget file starts with no calls, and waits until it knows the number of
// members. It then gets its share, including for the time that it waited. It gets the full rate of
// a lone node only after freshFor.
func TestAStartWaitsForItsCalls(t *testing.T) {
	for _, c := range []struct {
		members, known int // number of members, and seconds until that number is known
		for10, for60   int // expected calls within 10 and 60 seconds
	}{
		{1, 0, 10, 30 + 30*3},
		{3, 0, 10, 60},
		{30, 0, 1, 6},
		{4, 12, 0, 45},
		{1, 70, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			b := newBudget(func() int {
				if time.Since(began) < time.Duration(c.known)*time.Second {
					return 0
				}
				return c.members
			}, "")
			ten := spends(t, b, 10*time.Second+time.Millisecond)
			sixty := ten + spends(t, b, time.Until(began.Add(time.Minute+time.Millisecond)))
			if ten != c.for10 || sixty < c.for60-1 || sixty > c.for60 {
				t.Errorf("%d members, known after %d s: %d calls in 10 s, %d in a minute; want %d and %d", c.members, c.known, ten, sixty, c.for10, c.for60)
			}
		})
	}
}

// A new process inherits the calls that its predecessor had left, plus those earned since, but none
// that were spent.
func TestALedgerRemembers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "calls")
	start := func() *budget { return newBudget(func() int { return 2 }, file) }
	synctest.Test(t, func(t *testing.T) {
		b := rested(start())
		var all sync.WaitGroup
		for range 60 {
			all.Go(func() {
				if _, err := b.wait(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if n := spends(t, start(), 1); n < 39 || n > 40 {
			t.Errorf("%d calls after 60 of 100", n)
		}
		if n := spends(t, start(), 1); n != 0 {
			t.Errorf("%d calls after all of them", n)
		}
		time.Sleep(20 * time.Second)
		if n := spends(t, start(), 1); n < 29 || n > 30 {
			t.Errorf("%d calls 20 s later", n)
		}
		time.Sleep(time.Hour)
		last := start()
		if n := spends(t, last, 1); n != 100 {
			t.Errorf("%d calls an hour later", n)
		}
		time.Sleep(20 * time.Second)
		last.save(true) // a clean stop, after which the other member has this node's share
		time.Sleep(time.Hour)
		if n := spends(t, start(), 1); n < 29 || n > 30 {
			t.Errorf("%d calls an hour after it had left with 30", n)
		}
	})
	synctest.Test(t, func(t *testing.T) { // the clock was set back by an hour
		if n := spends(t, start(), 1); n != 0 {
			t.Errorf("%d calls before they were made", n)
		}
	})
	for _, text := range []string{"", "{}", "null", `{"calls_left":1e9,"at_ms":1}`, `{"calls_left":-1,"at_ms":1}`, `{"calls_left":100,"at_ms":0}`, "calls"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			if n := spends(t, start(), 1); n != 0 {
				t.Errorf("%d calls with %q for a ledger", n, text)
			}
		})
	}
}

// If the budget cannot allow a call before its deadline, the call fails immediately and says when
// to retry.
func TestABudgetUsedUpSaysWhenToCome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, server := standIn(t, kv.Config{})
		for range callBurst {
			if _, err := c.List(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		began := time.Now()
		var e *persist.Error
		_, err := c.List(ctx, "")
		if !errors.As(err, &e) || e.Kind != persist.Throttled || time.Since(began) != 0 || server.Stats().Total() != callBurst {
			t.Fatalf("got %v after %v", err, time.Since(began))
		}
		time.Sleep(time.Until(e.Until))
		if _, err := c.List(ctx, ""); err == nil {
			t.Error("a context that is over still calls")
		}
		soon, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := c.List(soon, ""); err != nil {
			t.Errorf("at the time named: %v", err)
		}
		if _, err := c.List(t.Context(), ""); err != nil || time.Since(began) < 600*time.Millisecond {
			t.Errorf("without a deadline a call waits: %v after %v", err, time.Since(began))
		}
	})
}

// A member's share adapts immediately when the number of members grows or shrinks.
func TestTheBudgetIsSharedByMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		members := 1
		b := rested(newBudget(func() int { return members }, ""))
		if n := spends(t, b, 1); n != 200 {
			t.Errorf("alone: a burst of %d", n)
		}
		members = 3
		if n := spends(t, b, time.Minute); n < 59 || n > 61 {
			t.Errorf("one of three: %d in a minute", n)
		}
		time.Sleep(time.Hour)
		if n := spends(t, b, 1); n != 66 {
			t.Errorf("one of three: a burst of %d", n)
		}
		members = 0 // the number is unknown again, so the previous share applies
		if n := spends(t, b, time.Minute); n < 59 || n > 60 {
			t.Errorf("still one of three: %d in a minute", n)
		}
		members = 1
		if n := spends(t, b, time.Minute); n < 178 || n > 181 {
			t.Errorf("alone again: %d in a minute", n)
		}
	})
}

func TestACallBeforeTheJoinNamesItsCause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := clientOf(t, nil, func() int { return 0 }).List(ctx, ""); !errors.Is(err, cause.ErrNotJoined) {
			t.Errorf("got %v", err)
		}
	})
}
