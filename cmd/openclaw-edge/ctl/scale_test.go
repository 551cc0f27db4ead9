//go:build unix

package ctl

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

const scaleLimits = `
keys: {org: {header: X-Org}}
limits: [{name: monthly, key: org, capacity: 1000, window: month, max_buckets: 2000000}]
plans: {pro: {monthly: 100000}}
`

// The bulk commands move every customer to another cluster. The test reports how their time grows with ten times the customers, up to a million:
//
//	OPENCLAW_LONG=1 go test -v -run TestBulkCommandsScale ./cmd/openclaw-edge/ctl
func TestBulkCommandsScale(t *testing.T) {
	seeds.SkipSlow(t)
	customers, rounds := 200, 1
	if seeds.Long() {
		customers, rounds = 100_000, 3
	}
	var small, large []map[string]seconds
	for range rounds {
		small, large = append(small, timeBulkCommands(t, customers)), append(large, timeBulkCommands(t, 10*customers))
	}
	for _, command := range []string{"import", "export", "backup", "restore"} {
		s, l := median(small, command), median(large, command)
		t.Logf("%-8s %d and %d customers, median of %d: %.2fs and %.2fs, ratio %.1f; CPU %.2fs and %.2fs, ratio %.1f", command, customers, 10*customers,
			rounds, s.wall, l.wall, l.wall/s.wall, s.cpu, l.cpu, l.cpu/s.cpu)
	}
}

// median returns the round with the median wall time.
func median(rounds []map[string]seconds, command string) seconds {
	var all []seconds
	for _, round := range rounds {
		all = append(all, round[command])
	}
	slices.SortFunc(all, func(a, b seconds) int { return cmp.Compare(a.wall, b.wall) })
	return all[len(all)/2]
}

// seconds is the wall time and the CPU time of a command. The CPU time covers both node and command, and depends less on the machine's other load.
type seconds struct{ wall, cpu float64 }

func cpuSeconds() float64 {
	var u syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano()).Seconds()
}

func timeBulkCommands(t *testing.T, customers int) map[string]seconds {
	files, took := t.TempDir(), map[string]seconds{}
	cluster := func(name string) (dir string) {
		dir = t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte("cluster: "+name+scaleLimits), 0o600); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	var nodeFlags []string
	timed := func(label string, args ...string) string {
		var out, errs bytes.Buffer
		out.Write(make([]byte, 128*customers)) // so that the measurement does not include growing the test's buffer
		out.Reset()
		debug.FreeOSMemory() // or a small run would reuse the pages of the large run before it
		began, cpu := time.Now(), cpuSeconds()
		if code := run(t.Context(), append(args, nodeFlags...), &out, &errs); code != 0 {
			t.Fatalf("%v: exit status %d: %s", args, code, &errs)
		}
		took[label] = seconds{time.Since(began).Seconds(), cpuSeconds() - cpu}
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
	timed("import", "plan", "import", plans)
	for i := range customers {
		if _, err := n.Take("monthly", fmt.Sprintf("customer-%07d", i), int64(2000+i%1000)); err != nil {
			t.Fatal(err)
		}
	}
	if err := n.Snapshot(t.Context()); err != nil { // take a snapshot now, so that none runs during the measurements
		t.Fatal(err)
	}
	want := timed("export", export...)
	timed("backup", "backup", backup)
	stop()

	dir = cluster("target")
	_, at, stop = startNode(t, dir)
	defer stop()
	nodeFlags = []string{"--addr", at.HTTP, "--data-dir", filepath.Join(dir, "data")}
	timed("restore", "restore", backup)
	if got := timed("second export", export...); got != want || strings.Count(got, ",pro,") != customers {
		t.Errorf("the target has %d rows and the source %d, or they differ; want %d on the plan", strings.Count(got, "\n")-1, strings.Count(want, "\n")-1, customers)
	}
	return took
}
