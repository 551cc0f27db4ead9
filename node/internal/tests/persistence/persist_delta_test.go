package persistence

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// A bucket of calls refills in 100 s, and is then evicted. The plan slow makes a starting node
// unsure of that.
const returningKeys = `limits: [{name: calls, key: org, capacity: 100, refill_rate: 1/s, ttl: 30s}]
plans: {slow: {calls: {capacity: 100, refill_rate: 1/d}}}`

const deltaKeys = 200 // enough for all segments

func org(i int) string { return fmt.Sprint("org-", i) }

func takeFromAll(o *harness.Operator, limit string, cost int64) {
	for i := range deltaKeys {
		o.MustTake(limit, org(i), cost)
	}
}

// valuesWritten returns how many values a node has written to its first store.
func valuesWritten(o *harness.Operator) uint64 { return o.Stats().Store.Stores[0].Written }

// crashAll waits for a snapshot, kills the nodes, and starts them again.
func crashAll(nodes ...*harness.Operator) {
	time.Sleep(12 * time.Second)
	var ms []*harness.Machine
	for _, o := range nodes {
		ms = append(ms, o.Machine)
	}
	harness.Kill(ms...)
	harness.StartAll(ms...)
	time.Sleep(5 * time.Second)
}

// expectTaken checks the takes in the slots of all keys' buckets, which unlike their level do not
// depend on the time.
func expectTaken(o *harness.Operator, want crdt.Milli) {
	o.T.Helper()
	for i := range deltaKeys {
		b, err := o.Look("calls", org(i))
		var taken crdt.Milli
		for _, s := range b.Slots {
			taken += s.Taken
		}
		if err != nil || taken != want*crdt.Token {
			o.T.Errorf("%s: %s has the takes %+v, want %d tokens (%v)", o.Config.Node, org(i), b.Slots, want, err)
			return
		}
	}
}

func expectFull(o *harness.Operator) {
	o.T.Helper()
	for i := range deltaKeys {
		if level := o.Level("calls", org(i)); level != 100 {
			o.T.Errorf("%s: %s has %.1f tokens", o.Config.Node, org(i), level)
			return
		}
	}
}

// One delta has a debt, and a later one the credit that has let the bucket expire. The keys return
// through the same node or another one.
func TestAKeyThatReturnsAfterItsEvictionIsRestoredExactly(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	for returnsAt := range 2 {
		harness.Story(t, 2, returningKeys, func(_ *memnet.Network, nodes []*harness.Operator) {
			takeFromAll(nodes[0], "calls", 60)
			time.Sleep(15 * time.Second)
			bases := valuesWritten(nodes[0])
			for i := range deltaKeys {
				nodes[0].OK("POST /v1/charge/calls/" + org(i) + "?cost=300")
			}
			time.Sleep(15 * time.Second)
			for i := range 4 * deltaKeys {
				nodes[0].OK("POST /v1/credit/calls/" + org(i/4) + "?tokens=100")
			}
			time.Sleep(time.Minute)
			takeFromAll(nodes[returnsAt], "calls", 90)
			time.Sleep(12 * time.Second)
			if written := valuesWritten(nodes[0]) - bases; written > 20 {
				t.Errorf("ten snapshots have written %d values, so they are no deltas", written)
			}
			crashAll(nodes...)
			for _, o := range nodes {
				expectTaken(o, 90)
			}
		})
	}
}

func TestASlowerPlanDoesNotBringBackAnEvictedBucket(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Story(t, 1, returningKeys, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		takeFromAll(o, "calls", 60)
		time.Sleep(2 * time.Minute)
		for i := range deltaKeys {
			o.OK("PUT /-/plans/org=" + org(i) + "?plan=slow")
		}
		crashAll(o)
		expectFull(o)
	})
}

// A node that has handed its segments over keeps its last copies in the shared store. Their keys
// expire, and return through the new owner.
func TestTheCopyOfAFormerOwnerAddsNoUsage(t *testing.T) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		store := fixture.NewSharedStore(t)
		var nodes []*harness.Operator
		for i := range 2 {
			m := harness.NewMachine(t, net, i, nodetest.Disk(t))
			m.Config = fixture.WithFile(t, m.Config, harness.AccountsFile(1, returningKeys))
			m.Config.Stores = &config.Stores{Primary: store, Shared: true}
			nodes = append(nodes, harness.NewOperator(m))
		}
		nodes[1].Config.Join = []string{nodes[0].Addr}
		nodes[0].Start()
		time.Sleep(5 * time.Second)
		takeFromAll(nodes[0], "calls", 60)
		time.Sleep(12 * time.Second)
		nodes[1].Start()
		time.Sleep(2 * time.Minute)
		takeFromAll(nodes[1], "calls", 90)
		time.Sleep(12 * time.Second)

		store.Err.Store(&persist.Error{Store: "kv", Op: "put", Err: errDead}) // no final snapshots
		for _, o := range nodes {
			_ = o.End()
		}
		store.Err.Store(nil)
		harness.StartAll(nodes[0].Machine, nodes[1].Machine)
		defer harness.StopAll(nodes[0].Machine, nodes[1].Machine)
		time.Sleep(5 * time.Second)
		expectTaken(nodes[0], 90)
	})
}

// A node sends its refilled buckets to a new member, and is then cut off while the customers get a
// slower plan. Its stored copies predate the refill.
func TestAPeerSavesBucketsAgainAfterAChangeOfPlan(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	const yaml = "limits: [{name: calls, key: org, capacity: 100, refill_rate: 1/s}]\nplans: {slow: {calls: {capacity: 100, refill_rate: 1/d}}}"
	harness.Story(t, 3, yaml, func(net *memnet.Network, nodes []*harness.Operator) {
		a, b, c := nodes[0], nodes[1], nodes[2]
		takeFromAll(a, "calls", 60)
		time.Sleep(2 * time.Minute)
		c.Stop()
		c.Config.DataDir, c.Config.Join = nodetest.Disk(t), []string{b.Addr}
		net.Cut(a.Addr, c.Addr)
		c.Start()
		net.HealAll()
		time.Sleep(20 * time.Second)

		harness.Partition(net, true, b.Machine, a.Machine, c.Machine)
		time.Sleep(10 * time.Second)
		for i := range deltaKeys {
			a.OK("PUT /-/plans/org=" + org(i) + "?plan=slow")
		}
		net.HealAll()
		time.Sleep(40 * time.Second)
		harness.Kill(a.Machine, b.Machine, c.Machine)
		a.Config.DataDir, c.Config.DataDir = nodetest.Disk(t), nodetest.Disk(t)
		a.Config.Join = []string{b.Addr}
		harness.StartAll(b.Machine, a.Machine, c.Machine)
		time.Sleep(5 * time.Second)
		expectFull(b)
	})
}

func TestEndingWindowsAndEvictionsCostOneWritePerSnapshot(t *testing.T) {
	seeds.SkipSlow(t)
	const yaml = `limits: [{name: calls, key: org, capacity: 100, refill_rate: 1/s, ttl: 30s}, {name: minute, key: org, capacity: 100, window: minute},
  {name: month, key: org, capacity: 100, window: month}]`
	harness.Story(t, 1, yaml, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		for i := range 10 * deltaKeys {
			o.MustTake("month", org(i), 1)
		}
		time.Sleep(12 * time.Second)
		before := valuesWritten(o)
		for second := range 300 {
			for i := range 5 {
				o.MustTake("calls", org(5*second+i), 1)
				o.MustTake("minute", org(5*second+i), 1)
			}
			time.Sleep(time.Second)
		}
		if written := valuesWritten(o) - before; written > 300/9+1 { // the shortest interval is 9 s
			t.Errorf("%d values were written in five minutes", written)
		}
	})
}

// One subject gets so many votes that its pages split, and another is removed.
func TestVotesAreSavedAsDeltas(t *testing.T) {
	seeds.SkipSlow(t)
	const yaml = "limits: [{name: per-user, key: user, capacity: 1000000, refill_rate: 1/s}]"
	harness.Story(t, 1, yaml, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		vote := func(subject, rater string) {
			if _, err := o.Rate(rating.Ballot{Subject: subject, Vote: 1, Rater: rater, Payer: "payer"}); err != nil {
				o.T.Fatal(err)
			}
		}
		for round := range 4 {
			before := valuesWritten(o)
			for i := range 10 * deltaKeys {
				vote(org(i), fmt.Sprint("rater-", round))
			}
			for i := range deltaKeys + round/3 { // the very last vote splits a page
				vote("popular", fmt.Sprint("rater-", round, i))
			}
			if err := o.Snapshot(o.T.Context()); err != nil || round > 0 && valuesWritten(o)-before > 2 { // one is for the payer's bucket
				t.Errorf("round %d has written %d values: %v", round, valuesWritten(o)-before, err)
			}
		}
		if _, err := o.RemoveRatings(org(0), false); err != nil {
			o.T.Fatal(err)
		}
		crashAll(o)
		o.Want("GET /v1/ratings/popular", fmt.Sprintf(`"up":%d,`, 4*deltaKeys+1))
		o.Want("GET /v1/ratings/"+org(0), `^410|"up":0,`)
		for i := 1; i < 10*deltaKeys; i++ {
			o.Want("GET /v1/ratings/"+org(i), `"up":4,`)
		}
	})
}
