package clients

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const batchConfig = `
version: 1
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
keys: {model: {header: X-Model}, org: {header: X-Org}}
limits:
  - {name: batch, key: model, capacity: %d, window: lifetime}
  - {name: closed, key: model, capacity: 0}
  - {name: provider, key: model, capacity: 1000, refill_rate: 1000}
  - {name: own, key: org, capacity: 1, in_flight: true}
  - {name: slow, key: model, capacity: 10, refill_rate: 1/1h}
groups:
  llm: [provider, own]
`

// batch holds a client driver that is limited to 256 open files, and a node that the driver calls
// without a proxy.
type batch struct {
	*driver
	t    *testing.T
	node *process.Node
}

// eachBatch runs a subtest for one driver after the other. The limit named batch has the given
// capacity.
func eachBatch(t *testing.T, capacity func(driver string) int, test func(t *testing.T, b *batch, capacity int)) {
	tier.Integration(t)
	for name, command := range drivers {
		t.Run(name, func(t *testing.T) {
			tier.Tool(t, command[0])
			n := process.Start(t, process.Options{Config: fmt.Sprintf(batchConfig, capacity(name)), Env: []string{"OPENCLAW_API_TOKEN=" + token}})
			n.Ready(patience)
			limited := append([]string{"sh", "-c", `ulimit -n 256 && exec "$@"`, "sh"}, command...)
			b := &batch{startDriver(t, limited, nil), t, n}
			defer b.stop(t)
			b.call(object{"op": "new", "nodes": []string{"http://" + n.HTTP}, "on_failure": "open", "timeout_ms": 20_000}, nil)
			test(t, b, capacity(name))
		})
	}
}

func (b *batch) call(line, want object) object {
	b.t.Helper()
	b.send(b.t, line)
	got := b.receive(b.t)
	expect(b.t, fmt.Sprint(line["op"]), got, want)
	return got
}

// start makes the driver run jobs in the background. Each job makes a reservation, and may wait an
// hour for its turn.
func (b *batch) start(line object) {
	line["op"], line["deadline_ms"], line["ttl_ms"] = "start", 3_600_000, 600_000
	b.call(line, nil)
}

// awaitEnded waits until the given number of jobs have ended, and returns the labels of those that
// were served. None may have failed.
func (b *batch) awaitEnded(jobs int) (served []string) {
	b.t.Helper()
	var got object
	for ended := 0.0; ended < float64(jobs); ended = got["ended"].(float64) {
		b.node.Eventually(patience, fmt.Sprintf("more than %v of %d jobs end", ended, jobs), func() bool {
			time.Sleep(250 * time.Millisecond) // poll slowly, because the reply lists every served job
			got = b.call(object{"op": "progress"}, object{"denied": 0.0, "errors": 0.0})
			return got["ended"].(float64) > ended
		})
	}
	for _, label := range got["served"].([]any) {
		served = append(served, label.(string))
	}
	return served
}

// hold makes a reservation, and returns a function that releases it.
func (b *batch) hold(bucket string, cost int) (release func()) {
	var reserved struct{ ID string }
	_, body, err := b.node.Do(http.MethodPost, fmt.Sprintf("/v1/reserve/%s?ttl=10m&cost=%d", bucket, cost), token)
	if err != nil || json.Unmarshal(body, &reserved) != nil || reserved.ID == "" {
		b.t.Fatalf("%s, %v", body, err)
	}
	return func() {
		if status := b.node.Post("/v1/settle/" + url.PathEscape(reserved.ID) + "?used=0"); status != http.StatusOK {
			b.t.Fatal("a settlement got", status)
		}
	}
}

func (b *batch) awaitWaiters(want float64) {
	b.node.Eventually(patience, fmt.Sprint(want, " waits are open"), func() bool { return b.node.Metric(`openclaw_waiters{bucket="batch"}`) == want })
}

func TestABatchWaitsInTheClient(t *testing.T) { runBatch(t, 500, 500) }

func TestABatchOf10000WaitsInTheClient(t *testing.T) {
	if os.Getenv("OPENCLAW_LONG") == "" {
		t.Skip("it runs 32,000 jobs; set OPENCLAW_LONG=1")
	}
	runBatch(t, 10_000, 2_000)
}

// runBatch queues jobs for 50 tenants while the test holds all tokens, and then an urgent job. A
// blocking client needs a thread for each job, so it gets its own count, the parameter threads.
func runBatch(t *testing.T, jobs, threads int) {
	const tenants, further = 50, 24
	capacity := func(driver string) int {
		if strings.HasSuffix(driver, "-sync") {
			return threads + 1
		}
		return jobs + 1
	}
	eachBatch(t, capacity, func(t *testing.T, b *batch, total int) {
		releaseOne, releaseRest := b.hold("batch/m", 1), b.hold("batch/m", total-1)
		for i := range tenants {
			tenant := fmt.Sprint("tenant", i)
			b.start(object{"limit": "batch", "key": "m", "count": total / tenants, "label": tenant, "queue": object{"tenant": tenant}})
		}
		b.awaitWaiters(tenants + further)
		b.start(object{"limit": "batch", "key": "m", "count": 1, "label": "urgent", "queue": object{"priority": "high"}})
		b.awaitWaiters(tenants + further + 1)
		releaseOne()
		if served := b.awaitEnded(1); !slices.Equal(served, []string{"urgent"}) {
			t.Fatal("the first token went to", served)
		}

		began := time.Now()
		releaseRest()
		b.call(object{"op": "load", "limit": "closed", "key": "m", "count": 300, "concurrency": 300}, object{"denied": 300.0})
		served := b.awaitEnded(total)
		t.Logf("%d jobs were served in %v", len(served), time.Since(began))
		var bucket struct{ Used, Reserved int }
		b.node.Eventually(patience, "every settlement arrives", func() bool {
			return b.node.Get("/v1/buckets/batch/m", &bucket) && bucket.Used == total && bucket.Reserved == 0
		})
	})
}

func TestATenantsOwnSlotKeepsItsOrderAndHoldsUpNobodyElse(t *testing.T) {
	const jobs = 30
	eachBatch(t, func(string) int { return 1 }, func(t *testing.T, b *batch, _ int) {
		start := func(org, label string) {
			queue := object{"limit": "provider", "tenant": org}
			b.start(object{"limit": "llm", "keys": object{"org": org, "model": "m"}, "count": 1, "label": label, "work_ms": 60, "queue": queue})
		}
		release := b.hold("own/acme", 1)
		want := []string{"other", "0"}
		start("acme", "0")
		// Until a client has seen a denial, it opens several waits at once, which can reach the
		// node in any order.
		b.node.Eventually(patience, "the first job is repeated", func() bool {
			return b.node.Metric(`openclaw_wait_duration_seconds_count{bucket="provider",outcome="denied"}`) >= 2
		})
		for i := 1; i < jobs; i++ {
			start("acme", strconv.Itoa(i))
			want = append(want, strconv.Itoa(i))
		}
		start("globex", "other")
		b.awaitEnded(1)
		release()
		if served := b.awaitEnded(jobs + 1); !slices.Equal(served, want) {
			t.Fatal("the order is", served)
		}
	})
}
