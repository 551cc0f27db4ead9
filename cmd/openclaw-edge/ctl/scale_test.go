package ctl

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

const scaleLimits = `
keys: {org: {header: X-Org}}
limits: [{name: monthly, key: org, capacity: 1000, window: month, max_buckets: 2000000}]
plans: {pro: {monthly: 100000}}
`

// With ten times the customers, each bulk command allocates about ten times as much, or less, in
// the command and the node together. One that copied or encoded all customers again for each of
// them would allocate a hundred times as much.
func TestBulkCommandsAllocateLinearly(t *testing.T) {
	seeds.SkipSlow(t)
	const few, many = 200, 2000
	small, large := moveCustomers(t, few), moveCustomers(t, many)
	for command, s := range small {
		if l := large[command]; l.allocated > 15*s.allocated {
			t.Errorf("%s allocates %d bytes for %d customers, but %d for %d", command, s.allocated, few, l.allocated, many)
		}
	}
}

// BenchmarkBulkCommands reports the seconds that each command takes.
func BenchmarkBulkCommands(b *testing.B) {
	for _, customers := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint(customers), func(b *testing.B) {
			total := map[string]time.Duration{}
			for b.Loop() {
				for command, c := range moveCustomers(b, customers) {
					total[command] += c.elapsed
				}
			}
			for command, elapsed := range total {
				b.ReportMetric(elapsed.Seconds()/float64(b.N), "s/"+command)
			}
		})
	}
}

type commandCost struct {
	elapsed   time.Duration
	allocated uint64 // bytes
}

func allocatedBytes() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

// moveCustomers imports customers, moves them to another cluster, checks that all have arrived, and
// returns the cost of each command.
func moveCustomers(t testing.TB, customers int) map[string]commandCost {
	files, costs := t.TempDir(), map[string]commandCost{}
	cluster := func(name string) (dir string) {
		dir = t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte("cluster: "+name+scaleLimits), 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	var nodeFlags []string
	measure := func(label string, args ...string) string {
		var out, errs bytes.Buffer
		out.Write(make([]byte, 128*customers)) // so that the measurement does not include growing the test's buffer
		out.Reset()
		debug.FreeOSMemory() // or a small run would reuse the pages of the large run before it
		before, began := allocatedBytes(), time.Now()
		if code := run(t.Context(), append(args, nodeFlags...), &out, &errs); code != 0 {
			t.Fatalf("%v: exit status %d: %s", args, code, &errs)
		}
		costs[label] = commandCost{time.Since(began), allocatedBytes() - before}
		return out.String()
	}
	plans, backup := filepath.Join(files, "plans.csv"), filepath.Join(files, "edge.backup")
	export := []string{"usage", "--all", "--limit=monthly", "-ocsv"}
	rows := []byte("org,plan\n")
	for i := range customers {
		rows = fmt.Appendf(rows, "customer-%07d,pro\n", i)
	}
	if err := os.WriteFile(plans, rows, 0o600); err != nil {
		t.Fatal(err)
	}

	dir := cluster("source")
	n, at, stop := startNode(t, dir)
	nodeFlags = []string{"--addr", at.HTTP, "--data-dir", filepath.Join(dir, "data")}
	measure("import", "plan", "import", plans)
	for i := range customers {
		if _, err := n.Take("monthly", fmt.Sprintf("customer-%07d", i), int64(2000+i%1000)); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Snapshot(t.Context()); err != nil { // take a snapshot now, so that none runs during the measurements
		t.Fatal(err)
	}
	want := measure("export", export...)
	measure("backup", "backup", backup)
	stop()

	dir = cluster("target")
	_, at, stop = startNode(t, dir)
	defer stop()
	nodeFlags = []string{"--addr", at.HTTP, "--data-dir", filepath.Join(dir, "data")}
	measure("restore", "restore", backup)
	if got := measure("second-export", export...); got != want || strings.Count(got, ",pro,") != customers {
		t.Errorf("the target has %d rows and the source %d, or they differ; want %d on the plan", strings.Count(got, "\n")-1, strings.Count(want, "\n")-1, customers)
	}
	return costs
}
