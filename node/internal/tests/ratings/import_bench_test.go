package ratings

import (
	"context"
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// BenchmarkImportAndWithdraw imports votes over HTTP, including the snapshot, and then withdraws a
// rater who has cast one in 1,000 of them. Meanwhile, another rater votes every millisecond, which
// includes a take.
func BenchmarkImportAndWithdraw(b *testing.B) {
	for _, size := range [][2]int{{100_000, 1000}, {1_000_000, 10_000}, {100_000, 100_000}, {1_000_000, 1_000_000}} {
		b.Run(fmt.Sprintf("votes=%d/subjects=%d", size[0], size[1]), func(b *testing.B) {
			for b.Loop() {
				importAndWithdraw(b, size[0], size[1])
			}
		})
	}
}

func importAndWithdraw(b *testing.B, votes, subjects int) {
	var file strings.Builder
	file.WriteString("subject,rater,vote\n")
	for i := range votes {
		fmt.Fprintf(&file, "product-%d,user-%d,%d\n", i*7919%subjects, i/(votes/1000), 1-i%3/2*2)
	}
	c := fixture.WithFile(b, fixture.Config(b), limits)
	c.RatingsLimit = "per-user"
	n := harness.StartNode(b, c)
	measure := func(unit, method, path, body, want string) {
		began := time.Now()
		got := n.Call(b, method, path, body)
		if got.StatusCode != http.StatusOK || !strings.Contains(got.Text, want) {
			b.Errorf("got %s, want %s", got.Text, want)
		}
		b.ReportMetric(time.Since(began).Seconds(), unit)
	}
	ctx, stop := context.WithCancel(b.Context())
	latencies := make(chan []time.Duration, 1)
	go func() { latencies <- keepVoting(ctx, b, n.Ratings) }()

	before := heap()
	measure("import-s", "POST", "/-/ratings", file.String(), fmt.Sprintf(`"changed":%d,"unchanged":0,"superseded":0,"dry_run":false,"stored":true`, votes))
	after := heap()
	runtime.KeepAlive(&file)
	measure("withdraw-s", "DELETE", "/-/votes/user-7", "", fmt.Sprintf(`"withdrawn":%d,`, votes/1000))
	stop()
	sorted := slices.Sorted(slices.Values(<-latencies))
	b.ReportMetric(sorted[len(sorted)*99/100].Seconds()*1e3, "vote-p99-ms")
	b.ReportMetric(float64(after.TotalAlloc-before.TotalAlloc)/1e6, "allocated-MB")
	b.ReportMetric((float64(after.HeapAlloc)-float64(before.HeapAlloc))/1e6, "kept-MB")
}

func keepVoting(ctx context.Context, b *testing.B, r *rating.Ratings) (latencies []time.Duration) {
	for ; ctx.Err() == nil; time.Sleep(time.Millisecond) {
		began := time.Now()
		if got, err := r.Rate(rating.Ballot{Subject: "live", Vote: 1, Payer: "ann"}); !got.Changed {
			b.Error("a vote failed: ", err)
		}
		latencies = append(latencies, time.Since(began))
	}
	return latencies
}

func heap() (stats runtime.MemStats) {
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return stats
}
