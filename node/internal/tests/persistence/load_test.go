package persistence

import (
	"context"
	"crypto/sha512"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/memnet"
)

const loadKeys = 40

// trickle is a store that is read slowly.
type trickle struct {
	persist.Store
	perValue  time.Duration
	failEvery int // a call fails after this many values
	hangs     atomic.Bool
}

func (s *trickle) Close() error { return nil }

func (s *trickle) Get(ctx context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	count := 0
	return s.Store.Get(ctx, keys, func(v persist.Value) error {
		if s.hangs.Load() {
			<-ctx.Done()
			return ctx.Err()
		}
		time.Sleep(s.perValue)
		count++
		if count == s.failEvery {
			return errors.New("connection reset")
		}
		return each(v)
	})
}

// loadStory has a stopped node that has saved 7 tokens for each of loadKeys keys, on its disk and
// in a shared store.
type loadStory struct {
	*harness.Operator
	own, shared *trickle
}

func playLoad(t *testing.T, play func(t *testing.T, s *loadStory)) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		s := &loadStory{Operator: harness.NewOperator(harness.NewMachine(t, net, 0, nodetest.Disk(t)))}
		s.Config.Limits = []crdt.Definition{{Name: "trial", Capacity: 10 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 1000}, fixture.Definition(t, "slow", 10, "1/h")}
		s.shared = s.newStore("redis")
		s.loseDisk()
		s.Start()
		for i := range loadKeys {
			s.MustTake("trial", fmt.Sprint(i), 7)
		}
		s.Stop()
		defer func() { s.Stop() }()
		play(t, s)
	})
}

func (s *loadStory) newStore(name string) *trickle {
	store, err := disk.Open(name, nodetest.Disk(s.T))
	if err != nil {
		s.T.Fatal(err)
	}
	return &trickle{Store: store}
}

func (s *loadStory) loseDisk() {
	s.own, s.Config.DataDir = s.newStore("disk"), nodetest.Disk(s.T)
	s.Config.Stores = &config.Stores{Primary: s.shared, Shared: true, Disk: s.own}
}

func (s *loadStory) wantAllUsage() {
	s.T.Helper()
	for i := range loadKeys {
		if level := s.Level("trial", fmt.Sprint(i)); level != 3 {
			s.T.Fatalf("key %d has %v tokens, want 3", i, level)
		}
	}
}

func (s *loadStory) wantStatus(call string, want int) {
	s.T.Helper()
	if got, body := s.Try(call, ""); got != want {
		s.T.Fatalf("%s: %d %s, want %d", call, got, body, want)
	}
}

func TestALoadLastsWhileItAdvances(t *testing.T) {
	for name, slowDown := range map[string]func(*loadStory){
		"the disk":       func(s *loadStory) { s.own.perValue, s.shared.perValue = 5*time.Second, 5*time.Second },
		"a shared store": func(s *loadStory) { s.loseDisk(); s.shared.perValue = 5 * time.Second },
		"a store that fails now and then": func(s *loadStory) {
			s.loseDisk()
			s.shared.perValue, s.shared.failEvery = 4*time.Second, 5
		},
	} {
		t.Run(name, func(t *testing.T) {
			playLoad(t, func(t *testing.T, s *loadStory) {
				slowDown(s)
				s.Launch()
				time.Sleep(130 * time.Second)
				if ready, why := s.Ready(); ready || !strings.Contains(why, "segments from") {
					t.Fatalf("ready: %v, %s", ready, why)
				}
				s.wantStatus("POST /v1/take/trial/0", http.StatusServiceUnavailable)
				s.AwaitReady()
				s.wantAllUsage()
			})
		})
	}
}

func TestANodeWithItsDiskDoesNotWaitForASlowStore(t *testing.T) {
	playLoad(t, func(t *testing.T, s *loadStory) {
		s.shared.perValue = 5 * time.Second
		s.Launch()
		time.Sleep(time.Second)
		s.wantStatus("POST /v1/take/trial/0?cost=3", http.StatusOK)
		s.wantStatus("POST /v1/take/trial/0", http.StatusTooManyRequests)
		time.Sleep(35 * time.Second)
		s.wantStatus("GET /readyz", http.StatusOK)
	})
}

func TestDataCountsAsMissingUntilAHungStoreIsRead(t *testing.T) {
	playLoad(t, func(t *testing.T, s *loadStory) {
		s.loseDisk()
		s.shared.hangs.Store(true)
		s.Launch()
		time.Sleep(31 * time.Second)
		s.wantStatus("GET /readyz", http.StatusOK)
		s.wantStatus("GET /-/usage?limit=trial", http.StatusServiceUnavailable)
		if _, ok := findingOf(s.Operator, "data_incomplete"); !ok {
			t.Error("no finding says that data may be missing")
		}
		s.shared.hangs.Store(false)
		time.Sleep(20 * time.Second)
		s.wantAllUsage()
		s.wantStatus("GET /-/usage?limit=trial", http.StatusOK)
		if f, ok := findingOf(s.Operator, "data_incomplete"); ok {
			t.Errorf("the finding stays: %+v", f)
		}
	})
}

func TestASnapshotOfAnUnfinishedLoadIsNoCopy(t *testing.T) {
	playLoad(t, func(t *testing.T, s *loadStory) {
		s.loseDisk()
		s.shared.hangs.Store(true)
		s.Start()
		s.MustTake("trial", "new", 1)
		s.Stop()
		s.shared.hangs.Store(false)
		s.shared.perValue = 1500 * time.Millisecond
		s.Start()
		s.wantAllUsage()
	})
}

func TestAStopDuringTheStartKeepsAllUsage(t *testing.T) {
	for name, delay := range map[string]func(*loadStory){
		"a hung store":             func(s *loadStory) { s.shared.hangs.Store(true) },
		"a hung store and no disk": func(s *loadStory) { s.loseDisk(); s.shared.hangs.Store(true) },
		"a slow disk":              func(s *loadStory) { s.own.perValue = time.Second },
		"too few voters": func(s *loadStory) {
			s.loseDisk()
			s.Config.Join, s.Config.Voters = []string{"10.0.0.9:7946"}, 3
		},
	} {
		t.Run(name, func(t *testing.T) {
			playLoad(t, func(t *testing.T, s *loadStory) {
				delay(s)
				s.Launch()
				time.Sleep(2 * time.Second)
				s.MustTake("slow", "new", 4)
				if s.CaughtUp() {
					t.Fatal("the start has finished")
				}
				s.Stop()
				s.shared.hangs.Store(false)
				s.Config.Join, s.Config.Voters = nil, 0
				s.Start()
				s.wantAllUsage()
				s.ExpectLevel("the take, and a minute of refill", "slow", "new", 6, 0.02)
				time.Sleep(time.Second) // for a ping of the missing seed to time out
			})
		})
	}
}

func TestStatusCoversALoadingNode(t *testing.T) {
	harness.Story(t, 3, "limits: [{name: trial, capacity: 10, window: lifetime}]\n", func(_ *memnet.Network, nodes []*harness.Operator) {
		s := &loadStory{Operator: nodes[2]}
		s.Stop()
		s.own = s.newStore("disk")
		s.Config.Stores = &config.Stores{Primary: s.own}
		s.Start()
		for i := range loadKeys {
			s.MustTake("trial", fmt.Sprint(i), 7)
		}
		s.Stop()
		s.own.perValue = 2 * time.Second
		s.Launch()
		time.Sleep(10 * time.Second)
		for _, o := range nodes {
			o.Want("GET /v1/status", `"incomplete: .*from 3 of 3.*not_ready.*segments from.*"reported_by":\["edge-2"]`)
		}
		s.AwaitReady()
	})
}

func TestAReturningNodeDecidesButIsNotReadyDuringItsSync(t *testing.T) {
	const keys = 20_000
	key := func(i int) string { return fmt.Sprintf("%x", sha512.Sum512(fmt.Append(nil, i))) } // gossip cannot compress it
	harness.Story(t, 3, "limits: [{name: trial, capacity: 10, window: lifetime}]\n", func(net *memnet.Network, nodes []*harness.Operator) {
		back := nodes[2]
		back.MustTake("trial", "early", 1)
		back.Stop()
		for i := range keys {
			nodes[0].MustTake("trial", key(i), 7)
		}
		time.Sleep(5 * time.Second)
		net.Default(memnet.Link{Delay: time.Millisecond, StreamRate: 15_000})
		back.Launch()
		time.Sleep(40 * time.Second)
		back.Want("GET /readyz", "^503 .*fetching state")
		back.Want("POST /v1/take/trial/early", `^200 .*"remaining":8`)
		if !strings.Contains(back.Server().Page(), "\nopenclaw_loading 1") {
			t.Error("the alerts do not know that the node is loading")
		}
		for _, o := range nodes[:2] {
			if f, ok := findingOf(o, "replication_lag"); ok {
				t.Errorf("a healthy sync is reported: %+v", f)
			}
		}
		back.AwaitReady()
		for i := range keys {
			back.ExpectLevel("once it is ready", "trial", key(i), 3, 0)
		}
	})
}
