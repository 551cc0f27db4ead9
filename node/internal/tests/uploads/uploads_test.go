// Package uploads tests that imports and restores stay within a node's memory. The tests measure
// the process's heap, so none runs in parallel.
package uploads

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/durable/backup"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

func TestMain(m *testing.M) { harness.Main(m) }

const limits = `limits:
- {name: per-user, key: org, capacity: 10, refill_rate: 1/h}
- {name: daily, key: org, capacity: 1000000, window: day}
- {name: sliding, key: org, capacity: 10, window: hour, sliding: true}
plans: {pro: {per-user: 20}}
`

// withNode runs a new node whose --max-memory is given in MiB.
func withNode(t *testing.T, mib int64, play func(*harness.Operator)) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := harness.StartCluster(t, net, 1, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, limits))
			c.MaxMemory = mib << 20
		})[0]
		defer m.Stop()
		time.Sleep(5 * time.Second)
		play(harness.NewOperator(m))
	})
}

func csv(header, row string, rows int) string {
	file := []byte(header)
	for i := range rows {
		file = fmt.Appendf(file, "\n"+row, i)
	}
	return string(file)
}

func heap() int64 {
	runtime.GC()
	runtime.GC() // empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

var noRoom = regexp.MustCompile(`up to (\d+) MiB is new data.* by (\d+) MiB`)

// wantNoRoom returns the new data and the advised increase of the limit, in MiB.
func wantNoRoom(o *harness.Operator, call, file string) (data, raise int64) {
	o.T.Helper()
	status, body := o.Try(call, file)
	found := noRoom.FindStringSubmatch(body)
	if status != http.StatusInsufficientStorage || found == nil {
		o.T.Fatalf("%s: %d %s", call, status, body)
	}
	data, _ = strconv.ParseInt(found[1], 10, 64)
	raise, _ = strconv.ParseInt(found[2], 10, 64)
	return data, raise
}

func wantEmpty(o *harness.Operator) {
	o.T.Helper()
	if size := len(o.Do("GET /-/backup", "")); size > 5000 {
		o.T.Errorf("the node has %d bytes of data", size)
	}
}

func TestARejectedImportFitsTheAdvisedLimitAndCanBeRepeated(t *testing.T) {
	seeds.SkipSlow(t)
	for _, c := range [][3]string{
		{"POST /-/ratings?dry_run=true", "subject,rater,vote", "s%0200d,ann,1"},
		{"POST /-/ratings", "subject,up,down", "s%0200d,1,2"},
		{"POST /-/plans", "org,plan,daily", "c%0100d,pro,5"},
	} {
		file, raise := csv(c[1], c[2], 20_000), int64(0)
		withNode(t, 80, func(o *harness.Operator) {
			_, raise = wantNoRoom(o, c[0], file)
			wantEmpty(o)
		})
		withNode(t, 80+raise, func(o *harness.Operator) {
			o.Do(c[0], file)
			o.Do(c[0], file)
		})
	}
}

// watchedFile calls check whenever another 4 MiB have been read.
type watchedFile struct {
	io.Reader
	unchecked int
	check     func()
}

func (w *watchedFile) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	w.unchecked += n
	if w.unchecked > 4<<20 {
		w.unchecked = 0
		w.check()
	}
	return n, err
}

func TestAnOversizedFileIsNotHeldAndExcludesASecondOne(t *testing.T) {
	seeds.SkipSlow(t)
	rows := func(header, row string) func(io.Writer) {
		return func(w io.Writer) {
			fmt.Fprintln(w, header)
			for i := range 200_000 {
				fmt.Fprintf(w, row, i)
			}
		}
	}
	for path, write := range map[string]func(io.Writer){
		"/-/ratings?dry_run=true": rows("subject,rater,vote", "s,r%0200d,1\n"),
		"/-/plans":                rows("org,plan", "c%0200d,pro\n"),
		"/-/restore": func(out io.Writer) {
			w, _ := backup.NewWriter(out, backup.Header{Time: time.Now()})
			for range 40 {
				w.Add(backup.Batch{Kind: 1, Data: make([]byte, 1<<20)})
			}
			w.Finish()
		},
	} {
		withNode(t, 72, func(o *harness.Operator) {
			server, before := o.Server(), heap()
			in, out := io.Pipe()
			defer in.Close()
			go func() {
				write(out)
				out.Close()
			}()
			var peak int64
			r := httptest.NewRequest("POST", path, &watchedFile{Reader: in, check: func() {
				peak = max(peak, heap()-before)
				o.Want("POST /-/plans org,plan\nacme,pro", "^409 ")
			}})
			r.Header.Set("Authorization", fixture.OperatorBearer(t, &o.Config))
			w := httptest.NewRecorder()
			server.ServeHTTP(w, r)
			if w.Code != http.StatusInsufficientStorage || peak > 20<<20 {
				t.Errorf("%s held %d MiB: %d %s", path, peak>>20, w.Code, w.Body)
			}
		})
	}
}

func TestAFullNodeAcceptsOnlyFilesThatAddNothing(t *testing.T) {
	withNode(t, 0, func(o *harness.Operator) {
		const votes, plans = "subject,rater,vote\na,ann,1", "org,plan,daily\nacme,pro,50"
		o.OK("POST /-/ratings "+votes, "POST /-/plans "+plans, "POST /v1/take/per-user/acme", "POST /v1/take/sliding/acme",
			"POST /v1/reserve/daily/acme?ttl=1h", "POST /v1/topup/daily/acme?tokens=5", "POST /-/erase/org=gone")
		file := o.Do("GET /-/backup", "")
		for i := range 20_000 {
			o.MustTake("daily", fmt.Sprintf("c%0200d", i), 1)
		}
		o.Config.MaxMemory = 64 << 20
		o.Restart()
		o.Do("POST /-/restore?merge=true", file)
		o.OK("POST /-/ratings "+votes, "POST /-/plans "+plans)
		wantNoRoom(o, "POST /-/ratings", votes+"\na,bob,1")
		wantNoRoom(o, "POST /-/plans", plans+"\ninitech,pro")
	})
}

func TestTheEstimateOfARestoreIsCloseToTheHeapThatItAdds(t *testing.T) {
	tier.Full(t)
	const items = 50_000
	each := func(request string) func(*harness.Operator) {
		return func(o *harness.Operator) {
			for i := range items {
				o.Do(fmt.Sprintf(request, i), "")
			}
		}
	}
	for name, fill := range map[string]func(*harness.Operator){
		"token buckets": each("POST /v1/take/per-user/c%015d"),
		"quotas":        each("POST /v1/take/daily/c%015d"),
		"sliding":       each("POST /v1/take/sliding/c%015d"),
		"open":          each("POST /v1/reserve/daily/c%015d?ttl=1h"),
		"settled": func(o *harness.Operator) {
			for i := range items {
				var reserved struct{ ID string }
				json.Unmarshal([]byte(o.Do(fmt.Sprintf("POST /v1/reserve/daily/c%d?ttl=1h", i%1000), "")), &reserved)
				o.Do("POST /v1/settle/"+reserved.ID+"?used=1", "")
			}
		},
		"customers": func(o *harness.Operator) { o.Do("POST /-/plans", csv("org,plan,daily", "c%d,pro,5", items)) },
		"subjects":  func(o *harness.Operator) { o.Do("POST /-/ratings", csv("subject,up,down", "s%d,1,2", items)) },
		"votes":     func(o *harness.Operator) { o.Do("POST /-/ratings", csv("subject,rater,vote", "s,r%d,1", 6*items)) },
	} {
		t.Run(name, func(t *testing.T) {
			var file string
			var estimate int64
			withNode(t, 0, func(o *harness.Operator) {
				fill(o)
				file = o.Do("GET /-/backup", "")
			})
			withNode(t, 64, func(o *harness.Operator) {
				estimate, _ = wantNoRoom(o, "POST /-/restore", file)
				wantEmpty(o)
			})
			withNode(t, 256, func(o *harness.Operator) {
				o.Server()
				before := heap()
				o.Do("POST /-/restore?merge=true", file)
				added := (heap() - before) >> 20
				t.Logf("a backup of %d kB adds %d MiB, and the estimate is %d MiB", len(file)/1000, added, estimate)
				if estimate < added*4/5 || estimate > added*3/2 {
					t.Error("the estimate is wrong")
				}
			})
		})
	}
}
