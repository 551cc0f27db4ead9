package limits

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// takeAsNewKeys takes once for each of so many keys, and returns the keys that were allowed.
func takeAsNewKeys(o *harness.Operator, prefix string, count int) (allowed []string) {
	for i := range count {
		key := fmt.Sprint(prefix, i)
		if strings.HasPrefix(o.Send("POST /v1/take/a/"+key), "200") {
			allowed = append(allowed, key)
		}
	}
	return allowed
}

func wantOfferUsed(o *harness.Operator, keys []string) {
	o.T.Helper()
	for _, key := range keys {
		o.Want("POST /v1/take/a/"+key, `^429 .*"reason":"rate_limited"`)
	}
	if rows := strings.Count(o.Do("GET /-/usage?limit=a", ""), `"used":1,`); rows != len(keys) {
		o.T.Errorf("the export has %d of %d keys", rows, len(keys))
	}
}

func TestAFullQuotaOfOneTokenDeniesNewKeys(t *testing.T) {
	const offer = "capacity: 1, window: lifetime, max_buckets: "
	withEdits(t, offer+"200", func(e *editor) {
		used := takeAsNewKeys(e.Operator, "early-", 600)
		if len(used) != 200 {
			e.T.Fatalf("%d keys were allowed, want 200", len(used))
		}
		e.Want("POST /v1/take/a/late", `^429 .*"reason":"undecided"`)
		e.Want("POST /v1/reserve/a/late", `^429 .*"reason":"undecided"`)
		e.Want("GET /v1/cluster", `"limit_full".*new keys of a are denied`)
		e.OK("POST /v1/charge/a/charged", `PUT /-/plans/org=paying {"overrides":{"a":2}}`, "POST /v1/take/a/paying")
		used = append(used, "charged")
		if page := e.Server().Page(); !strings.Contains(page, `openclaw_strict_no_room_total{bucket="a"} 402`) {
			e.T.Error("the metric does not count the denials")
		}
		e.OK("POST /-/erase/org=paying")

		e.edit(offer + "10")
		time.Sleep(time.Minute)
		wantOfferUsed(e.Operator, used)
		e.edit(offer + "1000")
		e.OK("POST /v1/take/a/late")
		if status := e.Do("GET /v1/cluster", ""); strings.Contains(status, "limit_full") {
			e.T.Errorf("the limit has room, but: %s", status)
		}
	})
}

func TestAQuotaOfOneTokenKeepsTheKeysOfBothSidesOfAPartition(t *testing.T) {
	harness.Story(t, 3, limitA("capacity: 1, window: month, max_buckets: 100"), func(net *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		used := append(takeAsNewKeys(nodes[0], "left-", 150), takeAsNewKeys(nodes[1], "right-", 150)...)
		harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		time.Sleep(time.Minute)
		for _, o := range nodes {
			wantOfferUsed(o, used)
		}
	})
}

func TestAFullTokenBucketOfOneTokenStillEvicts(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 1, refill_rate: 1/d, max_buckets: 1000"), func(_ *memnet.Network, nodes []*harness.Operator) {
		if allowed := len(takeAsNewKeys(nodes[0], "key-", 2000)); allowed < 1900 {
			t.Errorf("%d of 2000 new keys were allowed", allowed)
		}
		nodes[0].OK("GET /-/usage?limit=a")
	})
}

func TestTheExportOfAWindowThatLacksKeysIsPartial(t *testing.T) {
	const (
		daily   = "capacity: 10, window: day, max_buckets: "
		export  = "GET /-/usage?limit=a"
		refusal = "^503 .*max_buckets.*--partial"
	)
	for name, cost := range map[string]int{"evicted": 1, "shared": 2} {
		t.Run(name, func(t *testing.T) {
			var backup string
			harness.Story(t, 3, limitA(daily+"2000"), func(_ *memnet.Network, nodes []*harness.Operator) {
				take := func(from, to int) {
					for i := from; i < to; i++ {
						nodes[0].OK(fmt.Sprintf("POST /v1/take/a/%d?cost=%d", i, cost))
					}
				}
				take(0, 2000)
				nodes[0].OK(export)
				take(2000, 2001)
				nodes[0].Want(export, refusal)
				time.Sleep(time.Second)
				nodes[0].Reload(2, limitA(daily+"5000"))
				time.Sleep(time.Second)
				backup = nodes[1].Do("GET /-/backup", "")

				machines := []*harness.Machine{nodes[0].Machine, nodes[1].Machine, nodes[2].Machine}
				harness.RestartAfter(3*time.Hour, machines...)
				time.Sleep(time.Minute)
				for _, o := range nodes {
					o.Want(export, refusal)
					o.OK(export + "&partial=true")
				}
				harness.RestartAfter(day, machines...)
				time.Sleep(time.Minute)
				nodes[2].OK(export)
				nodes[2].Want(export+"&window=previous", refusal)
			})
			harness.Story(t, 1, limitA(daily+"5000"), func(_ *memnet.Network, nodes []*harness.Operator) {
				nodes[0].Do("POST /-/restore", backup)
				nodes[0].Want(export, refusal)
			})
		})
	}
}

func TestTheLossOfALifetimeQuotaCanBeAccepted(t *testing.T) {
	const lifetime = "capacity: 10, window: lifetime, max_buckets: "
	for name, cost := range map[string]int{"evicted": 1, "shared": 2} {
		t.Run(name, func(t *testing.T) {
			harness.Story(t, 3, limitA(lifetime+"500"), func(_ *memnet.Network, nodes []*harness.Operator) {
				wantExports := func(want string) {
					t.Helper()
					time.Sleep(time.Minute)
					for _, o := range nodes {
						o.Want("GET /-/usage?limit=a", want)
					}
				}
				for round := range 2 {
					for i := range 1500 {
						nodes[0].Do(fmt.Sprintf("POST /v1/take/a/%d-%d?cost=%d", round, i, cost), "")
					}
					nodes[0].Reload(2+round, limitA(lifetime+fmt.Sprint(1000*(round+1))))
					wantExports("^503 .*--accept-loss")
					nodes[1].OK("POST /-/snapshot?accept_loss=true")
					wantExports("^200 ")
				}
				harness.RestartAfter(time.Hour, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
				wantExports("^200 ")
			})
		})
	}
}

func TestALossInOneWindowDoesNotConcernTheNext(t *testing.T) {
	harness.Story(t, 1, limitA("capacity: 10, window: minute, max_buckets: 500"), func(_ *memnet.Network, nodes []*harness.Operator) {
		takeAsNewKeys(nodes[0], "key-", 1000)
		nodes[0].Want("GET /-/usage?limit=a", "^503 ")
		for range 4 {
			time.Sleep(time.Minute)
			nodes[0].OK("POST /v1/take/a/ann", "GET /-/usage?limit=a")
		}
	})
}
