package persistence

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const usageLimits = `
version: 1
keys: {org: {header: X-Org}}
limits:
  - {name: quota, key: org, capacity: 1000000, window: lifetime}
  - {name: metered, key: org, capacity: 1000000, window: year}
  - {name: sliding, key: org, capacity: 1000000, window: 1d, sliding: true}
  - {name: login, key: org, capacity: 1, refill_rate: 1/m, lockout: 6h}
  - {name: votes, key: org, capacity: 1000000, window: year}
`

const usageTTL = 30 * time.Second

// slowStore is a store whose writes take as long as its field says.
type slowStore struct {
	persist.Store
	delay atomic.Int64
	puts  atomic.Int64
}

func newSlowStore(t *testing.T, name, dir string) *slowStore {
	d, err := disk.Open(name, dir)
	if err != nil {
		t.Fatal(err)
	}
	return &slowStore{Store: d}
}

func (s *slowStore) Put(ctx context.Context, values []persist.Value) error {
	s.puts.Add(1)
	select {
	case <-time.After(time.Duration(s.delay.Load())):
		return s.Store.Put(ctx, values)
	case <-ctx.Done():
		return &persist.Error{Store: s.Name(), Op: "put", Kind: persist.Unknown, Err: ctx.Err()}
	}
}

// counter is a limit, or "rating", and a key.
type counter struct{ limit, key string }

// usageLedger makes calls, and records what each counter has to show once reservations have expired.
type usageLedger struct {
	random  *rand.Rand
	history map[counter][]usageAt // oldest first
	open    []openEstimate
	logins  int
}

type usageAt struct {
	at   time.Time
	used int64
}

type openEstimate struct {
	id string
	of counter
	on *harness.Machine
}

func (l *usageLedger) used(c counter) int64 {
	if len(l.history[c]) == 0 {
		l.set(c, 0)
	}
	return l.history[c][len(l.history[c])-1].used
}

func (l *usageLedger) set(c counter, used int64) {
	l.history[c] = append(l.history[c], usageAt{time.Now(), used})
}

// call makes a random call. Each key has its node, so that a reset has an exact result.
func (l *usageLedger) call(ms []*harness.Machine) (err error) {
	number, cost := l.random.IntN(6), 1+l.random.Int64N(100)
	m, c := ms[number%len(ms)], counter{"quota", fmt.Sprint("org", number)}
	switch l.random.IntN(8) {
	case 0:
		c.limit = "sliding"
		fallthrough
	case 1:
		m.MustTake(c.limit, c.key, cost)
	case 2:
		_, err = m.Charge(c.limit, c.key, cost)
	case 3:
		cost = -l.used(c)
		err = m.Reset(c.limit, c.key)
	case 4:
		c.limit = []string{"metered", "sliding"}[l.random.IntN(2)]
		out, err := m.Reserve(c.limit, c.key, cost, usageTTL)
		l.open = append(l.open, openEstimate{out.ID, c, m})
		l.used(c)
		return err
	case 5:
		if len(l.open) == 0 {
			return nil
		}
		last := l.open[len(l.open)-1]
		c, l.open = last.of, l.open[:len(l.open)-1]
		_, err = last.on.Settle(last.id, cost)
	case 6:
		l.logins++
		c, cost = counter{"login", fmt.Sprint(l.logins)}, 1
		m.MustTake(c.limit, c.key, 1)
		_, err = m.Take(c.limit, c.key, 1)
	case 7:
		c.limit, cost = "rating", 1
		_, err = m.Rate(rating.Ballot{Subject: c.key, Vote: 1, Payer: c.key})
	}
	l.set(c, l.used(c)+cost)
	return err
}

// shown returns a counter's value on a node. A login that is locked out counts as 1.
func shown(m *harness.Machine, c counter) int64 {
	switch c.limit {
	case "rating":
		return m.LookRating(c.key).Up
	case "login":
		if d, _ := m.Take(c.limit, c.key, 1); d.Allowed {
			return 0
		}
		return 1
	}
	return 1000000 - int64(m.Level(c.limit, c.key))
}

// check requires that each counter shows a value that it had in the second before the crash.
func (l *usageLedger) check(m *harness.Machine, crash time.Time) {
	for c, history := range l.history {
		for len(history) > 1 && crash.Sub(history[1].at) >= time.Second {
			history = history[1:]
		}
		got := shown(m, c)
		if !slices.ContainsFunc(history, func(u usageAt) bool { return u.used == got }) {
			m.T.Errorf("%v shows %d, want one of %v; the crash was at %v", c, got, history, crash)
		}
		l.history[c] = []usageAt{{used: got}}
		if c.limit == "login" {
			delete(l.history, c)
		}
	}
	l.open = nil
}

// A crash of all nodes loses at most a second of usage, whatever the snapshots do. No estimate is
// refunded twice, or never.
func TestACrashLosesAtMostASecond(t *testing.T) {
	seeds.Run(t, 8, func(t *testing.T, seed uint64) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			l := &usageLedger{random: rand.New(rand.NewPCG(seed, 0)), history: map[counter][]usageAt{}}
			sharedDir := nodetest.Disk(t)
			shared := newSlowStore(t, "kv", sharedDir)
			every := []time.Duration{2 * time.Second, 10 * time.Second, time.Hour}[l.random.IntN(3)]
			useShared := func(c *config.Config) {
				if seed&2 != 0 {
					c.Stores = &config.Stores{Primary: shared, Shared: true, Disk: newSlowStore(t, "disk", filepath.Join(c.DataDir, "snapshots"))}
				}
			}
			ms := harness.StartCluster(t, net, 1+2*int(seed&1), func(c *config.Config) {
				*c = fixture.WithFile(t, *c, usageLimits)
				c.Persist.SnapshotEvery, c.RatingsLimit = every, "votes"
				useShared(c)
			})
			for range 3 {
				shared.delay.Store(l.random.Int64N(int64(time.Minute)))
				for range 1 + l.random.IntN(300) {
					if err := l.call(ms); err != nil {
						t.Fatal(err)
					}
					time.Sleep(time.Duration(l.random.IntN(100)) * time.Millisecond)
				}
				crash := time.Now()
				shared.delay.Store(int64(time.Hour)) // for the final snapshots of the crashed nodes
				shared = newSlowStore(t, "kv", sharedDir)
				for _, m := range ms {
					m.Crash()
					useShared(&m.Config)
				}
				time.Sleep([]time.Duration{time.Second, time.Minute, 30 * time.Minute}[l.random.IntN(3)])
				harness.StartAll(ms...)
				time.Sleep(3 * usageTTL)
				l.check(ms[l.random.IntN(len(ms))], crash)
				time.Sleep(2 * time.Second)
			}
			harness.StopAll(ms...)
		})
	})
}

func TestOnlyUsageIsJournaled(t *testing.T) {
	harness.WithoutSnapshots(t, 1, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
		m := ms[0]
		m.MustTake("hourly", "alice", 500)
		m.Stop()
		m.Start()
		time.Sleep(time.Minute)
		if files := journalFiles(m); len(files) > 0 {
			t.Errorf("an idle node has journaled what it has loaded: %q", files)
		}
	})
}

// After a write has failed, a snapshot on the disk closes the gap, and the journal continues.
func TestUsageIsJournaledAgainAfterAFailure(t *testing.T) {
	shared := newSlowStore(t, "kv", t.TempDir())
	set := func(c *config.Config) {
		c.Stores = &config.Stores{Primary: shared, Shared: true, Disk: newSlowStore(t, "disk", filepath.Join(c.DataDir, "snapshots"))}
	}
	harness.WithoutSnapshots(t, 1, set, func(t *testing.T, ms []*harness.Machine) {
		m := ms[0]
		obstacle := filepath.Join(m.Config.DataDir, journalDir)
		fixture.WriteFile(t, obstacle, "")
		m.MustTake("hourly", "alice", 500)
		time.Sleep(time.Second)
		if err := os.Remove(obstacle); err != nil {
			t.Fatal(err)
		}
		m.MustTake("hourly", "bob", 300)
		time.Sleep(time.Second)
		if puts := shared.puts.Load(); puts > 0 {
			t.Errorf("the shared store got %d writes before its interval", puts)
		}
		m.Crash()
		shared = newSlowStore(t, "kv", t.TempDir()) // the old one gets the final snapshot
		set(&m.Config)
		m.Start()
		m.ExpectLevel("from the snapshot", "hourly", "alice", 500, 1)
		m.ExpectLevel("from the journal", "hourly", "bob", 700, 1)
	})
}

// Replaying a flood of keys must not need more memory than the flood did.
func TestEvictedKeysDoNotReturnFromTheJournal(t *testing.T) {
	const limits = "version: 1\nlimits: [{name: crawled, key: ip, capacity: 9, window: year, max_buckets: 2000}]"
	set := func(c *config.Config) {
		*c = fixture.WithFile(t, *c, limits)
		c.Persist.SnapshotEvery = time.Hour
	}
	harness.WithoutSnapshots(t, 1, set, func(t *testing.T, ms []*harness.Machine) {
		m := ms[0]
		m.MustTake("crawled", "192.0.2.1", 5)
		for i := range 10000 {
			m.MustTake("crawled", fmt.Sprintf("10.0.%d.%d", i/250, i%250), 1)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		before := m.Find("crawled").Held.Load()
		m.Crash()
		m.Start()
		if after := m.Find("crawled").Held.Load(); after != before {
			t.Errorf("the limit had %d buckets, and has %d after the crash", before, after)
		}
		m.ExpectLevel("the customer", "crawled", "192.0.2.1", 4, 0)
	})
}

func TestAnErasedCustomerLeavesTheJournal(t *testing.T) {
	harness.Story(t, 1, "limits: [{name: quota, key: org, capacity: 9, window: year}]\n", func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		isJournaled := func() bool {
			return slices.ContainsFunc(journalFiles(o.Machine), func(path string) bool {
				b, _ := os.ReadFile(path)
				return bytes.Contains(b, []byte("annabelle"))
			})
		}
		for i := 0; !isJournaled(); i++ { // a snapshot may come first
			if i == 3 {
				o.T.Fatal("the charges are not journaled")
			}
			o.OK("POST /v1/charge/quota/annabelle?cost=1")
			time.Sleep(time.Second)
		}
		o.OK("POST /v1/reserve/quota/annabelle?cost=1")
		o.OK("POST /-/erase/org=annabelle")
		if err := o.Snapshot(o.T.Context()); err != nil {
			o.T.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if isJournaled() {
			o.T.Error("the journal still has the name")
		}
	})
}
