package limits

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const memoryLimits = `limits:
  - {name: lasting, key: org, capacity: 100, window: 3650d}
  - {name: brief, key: org, capacity: 100, refill_rate: 10, ttl: 30s}
  - {name: slow, key: org, capacity: 100, refill_rate: 0.1, ttl: 1h}
  - {name: minute, key: org, capacity: 100, window: minute}
  - {name: daily, key: org, capacity: 100, window: day}
  - {name: strict, key: org, capacity: 100, window: minute, strict: true}
  - {name: sliding, key: org, capacity: 100, window: hour, sliding: true}
  - {name: login, key: org, capacity: 2, refill_rate: 1/m, lockout: 1h}
  - {name: ban, key: org, capacity: 2, refill_rate: 1/h, count_when: {path: /trap}}
  - {name: trial, key: org, capacity: 5, window: lifetime, then: paid}
  - {name: paid, key: org, capacity: 100, window: lifetime}
  - {name: votes, key: org, capacity: 1000000, refill_rate: 1000}
groups: {api: [lasting, daily]}
plans: {pro: {lasting: {capacity: 1000}}}
`

const (
	smallMemory = 70 << 20
	floodKeys   = 20_000 // nearly twice what fits into smallMemory
)

// withMemory plays a story on one node for each value of --max-memory.
func withMemory(t *testing.T, sizes []int64, play func(nodes []*harness.Operator)) {
	seeds.SkipSlow(t)
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		machines := harness.StartCluster(t, net, len(sizes), func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, memoryLimits))
			c.RatingsLimit = "votes"
			c.MaxMemory, sizes = sizes[0], sizes[1:]
		})
		defer harness.StopAll(machines...)
		time.Sleep(5 * time.Second)
		var nodes []*harness.Operator
		for _, m := range machines {
			nodes = append(nodes, harness.NewOperator(m))
		}
		play(nodes)
	})
}

func junk(i int) string { return fmt.Sprintf("%0200d", i) }

func flood(o *harness.Operator, limit string) {
	floodWith(func(i int) { o.MustTake(limit, junk(i), 1) })
}

func floodWith(send func(i int)) {
	for i := range floodKeys {
		send(i)
		if i%100 == 0 {
			time.Sleep(20 * time.Millisecond)
		}
	}
}

// wantOwn checks the level of a key's own bucket. Takes from an overflow bucket leave it full.
func wantOwn(o *harness.Operator, limit, key string, level float64) {
	o.T.Helper()
	o.ExpectLevel(limit+" of "+key, limit, key, level, 0.5)
}

func wantShortage(o *harness.Operator, want bool) {
	o.T.Helper()
	finding := strings.Contains(o.Send("GET /v1/cluster"), `"memory_full"`)
	metric := strings.Contains(o.Server().Page(), "\nopenclaw_memory_full 1")
	if finding != want || metric != want {
		o.T.Errorf("the finding is %v and the metric %v, want %v", finding, metric, want)
	}
}

func TestAFullLimitAdmitsOnlyEarlierKeysAndCustomers(t *testing.T) {
	withMemory(t, []int64{smallMemory}, func(nodes []*harness.Operator) {
		o := nodes[0]
		o.OK("POST /v1/take/lasting/ann", "POST /v1/take/trial/bob?cost=5", `POST /v1/ratings/old {"vote":1,"rater":"ann"}`)
		wantShortage(o, false)
		flood(o, "lasting")
		wantShortage(o, true)
		o.Want("GET /v1/cluster", `new keys of lasting \(\d+ buckets\) share .*grown most is limit lasting .*max_buckets`)
		if page := o.Server().Page(); strings.Count(page, "\nopenclaw_memory_closed_buckets") != 1 ||
			!strings.Contains(page, fmt.Sprintf("\nopenclaw_memory_closed_buckets{bucket=\"lasting\"} %d\n", o.Find("lasting").Held.Load())) {
			t.Error("the metric does not name exactly the flooded limit")
		}
		wantOwn(o, "lasting", junk(0), 99)
		o.OK("POST /v1/take/lasting/new?cost=3")
		wantOwn(o, "lasting", "new", 100)
		o.OK(`POST /v1/ratings/new {"vote":1}`)

		o.OK("POST /v1/take/api/ann?cost=3", "POST /v1/take/trial/bob?cost=7", "POST /v1/charge/ban/ann?cost=2")
		wantOwn(o, "lasting", "ann", 96)
		wantOwn(o, "daily", "ann", 97)
		wantOwn(o, "paid", "bob", 93)
		o.Want("POST /v1/take/ban/ann", "^429")

		flood(o, "sliding")
		if held := o.Find("sliding").Held.Load(); held > 4096+2500 {
			t.Errorf("a second limit holds %d buckets", held)
		}
		o.OK("POST /v1/take/sliding/new?cost=3")
		wantOwn(o, "sliding", "new", 100)
		for i := range 2000 {
			o.Send("POST /v1/take/strict/" + junk(i))
		}
		time.Sleep(time.Second)
		o.Want("POST /v1/take/strict/new", "undecided")
		for i := range 2000 {
			o.Send("POST /v1/ratings/" + junk(i) + ` {"vote":1}`)
		}
		time.Sleep(time.Second)
		o.Want(`POST /v1/ratings/newer {"vote":1}`, "^507 .*max-memory")

		o.OK("PUT /-/plans/org=paying?plan=pro", "POST /v1/topup/lasting/paying?tokens=50")
		_, reserved, _ := strings.Cut(o.Want("POST /v1/reserve/lasting/paying?cost=10", "^200"), "{")
		o.OK("POST /v1/settle/" + fixture.IDOf(reserved) + "?used=30")
		for range 2 {
			o.OK("POST /v1/take/lasting/paying?cost=5&idempotency_key=once")
		}
		wantOwn(o, "lasting", "paying", 1015)
	})
}

func TestFullRatingsAdmitOnlyNewRaters(t *testing.T) {
	withMemory(t, []int64{smallMemory}, func(nodes []*harness.Operator) {
		o := nodes[0]
		for i := 0; strings.HasPrefix(o.Send("POST /v1/ratings/"+junk(i)+` {"vote":1}`), "200"); i++ {
			time.Sleep(time.Millisecond)
		}
		o.Want("GET /v1/cluster", "new subjects cannot be rated")
		o.Want("POST /v1/ratings/"+junk(0)+` {"vote":1,"rater":"bob"}`, `"up":2`)
		o.OK("POST /v1/take/lasting/new")
		wantOwn(o, "lasting", "new", 99)
	})
}

func TestAFullLimitKeepsKeysExactInTheirNextWindow(t *testing.T) {
	withMemory(t, []int64{smallMemory}, func(nodes []*harness.Operator) {
		o := nodes[0]
		o.OK("POST /v1/take/minute/early", "POST /v1/take/minute/late", "POST /v1/take/minute/gone", "POST /v1/take/strict/bob",
			"POST /v1/take/daily/cat", "POST /v1/take/login/dan?cost=2")
		for _, limit := range []string{"lasting", "minute", "daily"} {
			flood(o, limit)
		}
		floodWith(func(i int) { o.Send("POST /v1/take/login/" + junk(i)) })
		o.Want("POST /v1/take/login/dan", `^429 .*"retry_after_ms":3[56]\d{5}`)
		take := func(limit, key string, level float64) {
			t.Helper()
			o.OK("POST /v1/take/" + limit + "/" + key + "?cost=3")
			wantOwn(o, limit, key, level)
		}
		for range 2 {
			time.Sleep(time.Until(o.Find("minute").End()) + 100*time.Millisecond)
			take("minute", "early", 97)
			time.Sleep(20 * time.Second) // the ended window has been swept
			flood(o, "minute")
			take("minute", "late", 97)
			take("strict", "bob", 97)
		}
		take("minute", "gone", 100)

		harness.RestartAfter(24*time.Hour, o.Machine)
		floodWith(func(i int) { o.MustTake("daily", junk(floodKeys+i), 1) })
		take("daily", "cat", 97)
		take("daily", "new", 100)
	})
}

func TestPeersAndStoresLoadAboveMaxMemory(t *testing.T) {
	withMemory(t, []int64{0, smallMemory}, func(nodes []*harness.Operator) {
		large, small := nodes[0], nodes[1]
		flood(large, "lasting")
		large.OK("POST /v1/take/sliding/ann?cost=3", `POST /v1/ratings/post {"vote":1}`)
		check := func() {
			t.Helper()
			time.Sleep(2 * time.Second)
			wantShortage(small, true)
			wantOwn(small, "sliding", "ann", 97)
			small.Want("GET /v1/ratings/post", `"up":1`)
			if held := small.Find("lasting").Held.Load(); held != floodKeys {
				t.Errorf("the node holds %d of %d buckets", held, floodKeys)
			}
		}
		check()
		wantShortage(large, false)
		small.Restart()
		check()
	})
}

func TestFullMemoryEndsWhenTheFloodExpires(t *testing.T) {
	for _, limit := range []string{"brief", "minute"} {
		withMemory(t, []int64{smallMemory}, func(nodes []*harness.Operator) {
			o := nodes[0]
			flood(o, limit)
			wantShortage(o, true)
			time.Sleep(150 * time.Second)
			wantShortage(o, false)
			o.OK("POST /v1/take/lasting/new", `POST /v1/ratings/new {"vote":1}`)
			wantOwn(o, "lasting", "new", 99)
		})
	}
}

func TestAFullLimitDropsUnusedBucketsWhileAMemberIsDown(t *testing.T) {
	withMemory(t, []int64{smallMemory, smallMemory, smallMemory}, func(nodes []*harness.Operator) {
		harness.Kill(nodes[2].Machine)
		o := nodes[0]
		o.OK("POST /v1/take/votes/idle")
		flood(o, "slow")
		wantShortage(nodes[1], true)
		time.Sleep(12 * time.Second) // they have refilled, and a part has been swept
		for i := range 20 {
			o.OK(fmt.Sprint("POST /v1/take/slow/new-", i, "?cost=50"))
			wantOwn(o, "slow", fmt.Sprint("new-", i), 50)
		}
		time.Sleep(45 * time.Second)
		for _, o := range nodes[:2] {
			wantShortage(o, false)
			if slow, other := o.Find("slow").Held.Load(), o.Find("votes").Held.Load(); slow > floodKeys/10 || other != 1 {
				t.Errorf("the flooded limit holds %d buckets, and another %d", slow, other)
			}
		}
		nodes[2].Start()
	})
}

func TestALowerMaxBucketsServesNewKeysOfAFullLimit(t *testing.T) {
	withMemory(t, []int64{smallMemory}, func(nodes []*harness.Operator) {
		o := nodes[0]
		flood(o, "daily")
		o.Reload(2, strings.Replace(memoryLimits, "window: day", "window: day, max_buckets: 1000", 1))
		for i := range 20 {
			o.OK(fmt.Sprint("POST /v1/take/daily/new-", i, "?cost=3"))
			wantOwn(o, "daily", fmt.Sprint("new-", i), 97)
		}
	})
}

func TestOtherMemoryOfTheProcessChangesNoVerdict(t *testing.T) {
	withMemory(t, []int64{smallMemory}, func(nodes []*harness.Operator) {
		buffer := make([]byte, 2*smallMemory)
		runtime.GC()
		time.Sleep(time.Second)
		wantShortage(nodes[0], false)
		runtime.KeepAlive(buffer)
	})
}

func TestTablesKnowTheirHeap(t *testing.T) {
	harness.LongStory(t)
	const count = 60_000
	heap := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools, which can hold a megabyte from an earlier story
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc)
	}
	vote := func(o *harness.Operator, subject int, rater string) {
		if _, err := o.Rate(rating.Ballot{Subject: fmt.Sprint("subject-", subject), Rater: rater, Vote: 1, Payer: "ann"}); err != nil {
			o.T.Fatal(err)
		}
	}
	for name, add := range map[string]func(o *harness.Operator, i int){
		"long keys":       func(o *harness.Operator, i int) { o.MustTake("paid", junk(i), 1) },
		"sliding windows": func(o *harness.Operator, i int) { o.MustTake("sliding", fmt.Sprint(i), 1) },
		"subjects":        func(o *harness.Operator, i int) { vote(o, i, "ann") },
		"anonymous votes": func(o *harness.Operator, i int) { vote(o, i, "") },
		"raters":          func(o *harness.Operator, i int) { vote(o, i%100, fmt.Sprint(i)) },
	} {
		withMemory(t, []int64{1 << 30}, func(nodes []*harness.Operator) {
			budget := nodes[0].Limiter.Store().Budget()
			room, before := budget.Room(0).Data, heap()
			for i := range count {
				add(nodes[0], i)
			}
			counted, used := float64(room-budget.Room(0).Data)/count, (heap()-before)/count
			t.Logf("%s: %.0f bytes are counted, and %.0f used", name, counted, used)
			if counted < used*0.8 || counted > used*1.2 {
				t.Errorf("%s: they differ by more than a fifth", name)
			}
		})
	}
}
