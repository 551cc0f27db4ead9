package billing

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// wantExport checks the rows of a usage export on all nodes, such as "ann=7 bob=8". It leaves out
// the rows without usage, and those of crawlers, which may make it partial.
func wantExport(nodes []*harness.Operator, query, want string) {
	t := nodes[0].T
	t.Helper()
	time.Sleep(2 * time.Second)
	for _, o := range nodes {
		var page api.UsagePage
		if err := json.Unmarshal([]byte(o.Do("GET /-/usage?partial=true&limit="+query, "")), &page); err != nil {
			t.Fatal(err)
		}
		var rows []string
		for _, row := range page.Usage {
			if row.Used != 0 && !strings.HasPrefix(row.Key, "crawler") {
				rows = append(rows, fmt.Sprint(row.Key, "=", row.Used))
			}
		}
		slices.Sort(rows)
		if got := strings.Join(rows, " "); got != want {
			t.Errorf("%s exports %q for %s, want %q", o.Config.Node, got, query, want)
		}
	}
}

// crawl sends enough new keys to each quota that some try to evict a bucket in every shard.
func crawl(o *harness.Operator, limits ...string) {
	for _, limit := range limits {
		for i := range 500 {
			o.OK(fmt.Sprintf("POST /v1/charge/%s/crawler%d?cost=2", limit, i))
		}
	}
}

func reserve(o *harness.Operator, bucket string, cost int) (id string) {
	return strings.Split(o.Do(fmt.Sprintf("POST /v1/reserve/%s?cost=%d&ttl=5m", bucket, cost), ""), `"`)[3]
}

func TestATopUpInOneQuotaGetsBucketsInItsWholeChain(t *testing.T) {
	const limits = `limits:
  - {name: a, key: org, capacity: 10, window: 3650d, max_buckets: 1, strict: %[1]t, then: b}
  - {name: b, key: org, capacity: 10, window: day, max_buckets: 1, strict: %[2]t, then: c}
  - {name: c, key: org, capacity: 10, window: month, max_buckets: 1, strict: %[2]t}`
	for _, strict := range [][]any{{false, false}, {false, true}, {true, true}} {
		t.Run(fmt.Sprint(strict...), func(t *testing.T) {
			harness.Story(t, 3, fmt.Sprintf(limits, strict...), func(_ *memnet.Network, nodes []*harness.Operator) {
				nodes[0].OK("POST /v1/take/a/crawler?cost=30")
				nodes[0].OK("POST /v1/topup/a/ann?tokens=5", "POST /v1/topup/b/bob?tokens=5", "POST /v1/topup/c/cid?tokens=5")
				time.Sleep(time.Second)
				nodes[0].OK("POST /v1/take/a/ann?cost=33")
				nodes[1].OK("POST /v1/charge/a/bob?cost=33")
				nodes[2].OK("POST /v1/settle/" + reserve(nodes[2], "a/cid", 25) + "?used=33")
				wantExport(nodes, "a", "ann=15 bob=10 cid=10")
				wantExport(nodes, "b", "ann=10 bob=15 cid=10")
				wantExport(nodes, "c", "ann=8 bob=8 cid=13")
			})
		})
	}
}

// A bucket with one token used would be evicted if its key had no account.
func TestACrawlEvictsNoBucketOfACustomerWithATopUpInTheChain(t *testing.T) {
	const limits = `limits:
  - {name: a, key: org, capacity: 10, window: day, max_buckets: 2, then: b}
  - {name: b, key: org, capacity: 10, window: day, max_buckets: 2}`
	harness.Story(t, 2, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		nodes[0].OK("POST /v1/take/a/ann", "POST /v1/take/b/bob", "POST /v1/take/a/crawler?cost=20")
		nodes[0].OK("POST /v1/topup/b/ann?tokens=5", "POST /v1/topup/a/bob?tokens=5")
		time.Sleep(time.Second)
		for _, o := range nodes {
			crawl(o, "a", "b")
		}
		wantExport(nodes, "a", "ann=1")
		wantExport(nodes, "b", "bob=1")
	})
}

// The limit trial is not rebuilt when a window of minutely ends.
func TestATopUpCountsForItsChainInItsOwnWindow(t *testing.T) {
	const limits = `limits:
  - {name: trial, key: org, capacity: 10, window: lifetime, max_buckets: 1, strict: true, then: minutely}
  - {name: minutely, key: org, capacity: 0, window: minute, strict: true}`
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.OK("POST /v1/take/trial/crawler?cost=10", "POST /v1/topup/minutely/early?tokens=5")
		time.Sleep(time.Minute)
		o.OK("POST /v1/topup/minutely/late?tokens=5", "POST /v1/take/trial/late?cost=15")
		o.Want("POST /v1/take/trial/early", `^429 .*"undecided"`)
	})
}

func TestAFullQuotaThatPaysNothingDeniesNothing(t *testing.T) {
	const limits = `limits:
  - {name: a, key: org, capacity: 0, window: day, max_buckets: 1, strict: %[1]t, then: b}
  - {name: b, key: org, capacity: 10, window: day, strict: %[1]t, then: c}
  - {name: c, key: org, capacity: 10, window: day, max_buckets: 1, strict: %[1]t}`
	for _, strict := range []bool{false, true} {
		harness.Story(t, 1, fmt.Sprintf(limits, strict), func(_ *memnet.Network, nodes []*harness.Operator) {
			o := nodes[0]
			o.OK("POST /v1/topup/a/crawler?tokens=5", "POST /v1/take/a/crawler?cost=25")
			o.OK("POST /v1/take/a/ann?cost=10", "POST /v1/settle/"+reserve(o, "a/bob", 0)+"?used=7")
			wantExport(nodes, "b", "ann=10 bob=7")
		})
	}
}

const meters = `limits:
  - {name: meter, key: org, capacity: unlimited, window: day, max_buckets: 1, strict: true, counts: tokens}
  - {name: included, key: org, capacity: 5, window: day, strict: true, counts: tokens, then: overage}
  - {name: overage, key: org, capacity: unlimited, window: day, max_buckets: 1, strict: true, counts: tokens}
  - {name: plain, key: org, capacity: 100, window: day}
groups: {both: [plain, meter]}
plans: {pro: {plain: 200}}`

func TestAFullStrictMeterAllowsOnlyWhatItExports(t *testing.T) {
	withCluster(t, meters, func(c *cluster) {
		c.leader.OK("POST /v1/take/meter/crawler?tokens=2", "POST /v1/take/included/crawler?tokens=9", "PUT /-/plans/org=pro?plan=pro")
		time.Sleep(time.Second)
		wantDenials := func(o *harness.Operator, requests ...string) {
			for _, request := range requests {
				o.Want("POST /v1/"+request, `^429 .*"undecided"`)
				o.Want("POST /v1/"+request+"&idempotency_key=k", `^429 .*"undecided"`)
			}
		}
		direct := []string{"take/meter/new?tokens=9", "take/both?org=new&tokens=9", "reserve/meter/new?tokens=9", "reserve/meter/new?tokens=0", "reserve/both?org=new&tokens=9"}
		for _, o := range []*harness.Operator{c.leader, c.third} {
			wantDenials(o, direct...)
			wantDenials(o, "take/included/new?tokens=9", "reserve/included/new?tokens=9")
			o.OK("POST /v1/take/meter/pro?tokens=9")
		}
		c.third.OK("POST /v1/charge/meter/ann?tokens=9", "POST /v1/charge/included/ann?tokens=9", "POST /v1/settle/"+reserve(c.third, "included/bob", 0)+"?used=9")

		c.isolate(c.third, true)
		time.Sleep(10 * time.Second)
		wantDenials(c.third, direct...)
		c.third.OK("POST /v1/take/meter/ann?tokens=1", "POST /v1/charge/meter/bob?tokens=9", "POST /v1/charge/meter/cid?tokens=9&idempotency_key=k")
		c.isolate(c.third, false)
		time.Sleep(40 * time.Second)
		wantExport(c.all, "meter", "ann=10 bob=9 cid=9 pro=18")
		wantExport(c.all, "included", "ann=5 bob=5")
		wantExport(c.all, "overage", "ann=4 bob=4")
		wantExport(c.all, "plain", "")
	})
}

// A reservation without an estimate leaves an unused bucket, which the crawl evicts.
func TestAFullStrictMeterExportsALateSettlement(t *testing.T) {
	harness.Story(t, 1, strings.Replace(meters, "max_buckets: 1", "max_buckets: 3", 1), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		free, estimated := reserve(o, "meter/ann", 0), reserve(o, "meter/bob", 5)
		crawl(o, "meter")
		o.OK("POST /v1/settle/"+free+"?used=7", "POST /v1/settle/"+estimated+"?used=8")
		wantExport(nodes, "meter", "ann=7 bob=8")
	})
}

func TestAFullStrictMeterExportsASettlementAfterItsWindow(t *testing.T) {
	harness.Story(t, 1, strings.Replace(meters, "max_buckets: 1", "max_buckets: 3", 1), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		harness.RestartAfter(24*time.Hour-time.Minute, o.Machine)
		time.Sleep(5 * time.Second)
		free, estimated := reserve(o, "meter/ann", 0), reserve(o, "meter/bob", 5)
		crawl(o, "meter")
		time.Sleep(time.Minute)
		crawl(o, "meter")
		o.OK("POST /v1/settle/"+free+"?used=7", "POST /v1/settle/"+estimated+"?used=8")
		wantExport(nodes, "meter&window=previous", "bob=5")
		wantExport(nodes, "meter", "ann=7 bob=3")
	})
}
