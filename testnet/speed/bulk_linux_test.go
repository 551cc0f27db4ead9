package speed_test

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	bulkConfig = `
keys: {org: {header: X-Org}}
limits: [{name: monthly, key: org, capacity: 1000, window: month, max_buckets: 16000000}]
`
	bulkKeyPrefix = "customer-"
	bulkTimeout   = 30 * time.Minute // of each step
)

// bulkUsage is the usage of the i-th key.
func bulkUsage(i int) int { return 2 + i%997 }

// BenchmarkBulk reports the CPU seconds of a node and its command together for an export, a backup,
// a restart, and a restore into an empty node. Beside them are those of Redis for saving and
// loading as many counters. A size that follows one with a tenth of its keys also reports the
// growth of each figure. The node is the program in OPENCLAW_BASELINE, if that is set.
func BenchmarkBulk(b *testing.B) {
	tier.Tool(b, "redis-server")
	seconds := map[int]map[string]float64{} // by the number of keys, and the step
	for _, size := range []struct {
		name string
		keys int
	}{{"100k", million / 10}, {"1M", million}, {"10M", 10 * million}} {
		b.Run(size.name, func(b *testing.B) {
			r := bulkRun{b: b, keys: size.keys, seconds: map[string]float64{}, peaks: map[string]float64{}}
			for b.Loop() {
				r.measureNode()
				r.measureRedis()
			}
			for step := range r.seconds {
				r.seconds[step] /= float64(b.N)
			}
			r.report(seconds[size.keys/10])
			seconds[size.keys] = r.seconds
		})
	}
}

// bulkRun is BenchmarkBulk for one number of keys.
type bulkRun struct {
	b       *testing.B
	keys    int
	seconds map[string]float64 // of CPU time, by step
	peaks   map[string]float64 // the resident bytes of each step's command
}

func (r *bulkRun) report(tenth map[string]float64) {
	for step := range r.seconds {
		r.b.ReportMetric(r.seconds[step], step+"-cpu-s")
		if tenth != nil {
			r.b.ReportMetric(r.seconds[step]/tenth[step], step+"-growth")
		}
	}
	for step, peak := range r.peaks {
		r.b.ReportMetric(peak/(1<<20), step+"-peak-MiB")
	}
	for _, pair := range [][2]string{
		{"backup", "redis-save"}, {"restart", "redis-load"}, {"restore", "redis-load"}, {"restore", "restart"},
	} {
		r.b.ReportMetric(r.seconds[pair[0]]/r.seconds[pair[1]], pair[0]+"/"+pair[1])
	}
	r.b.ReportMetric(0, "ns/op")
}

func (r *bulkRun) measureNode() {
	addr, file := process.FreeAddr(r.b), filepath.Join(r.b.TempDir(), "edge.backup")
	o := process.Options{Config: bulkConfig, Binary: os.Getenv("OPENCLAW_BASELINE"), Env: []string{"OPENCLAW_REDIS=" + addr}}
	n := process.Start(r.b, o)
	r.pipeline(addr, r.keys, func(w io.Writer, i int) {
		fmt.Fprintf(w, "TAKE monthly %s%08d %d\r\n", bulkKeyPrefix, i, bulkUsage(i))
	})
	r.command(n, io.Discard, "snapshot") // so that none runs during the measurements
	r.record("backup", r.command(n, io.Discard, "backup", file))
	n.Kill() // the restart loads the snapshot, so it does not include a shutdown

	n.Restart()
	n.Ready(bulkTimeout)
	r.seconds["restart"] += cpuSeconds(r.b, n.PID())
	r.command(n, io.Discard, "snapshot")
	r.record("export", r.checkExport(n, "restart"))
	n.Kill()

	n = process.Start(r.b, o)
	r.record("restore", r.command(n, io.Discard, "restore", file)) // it ends with a snapshot
	r.checkExport(n, "restore")
	n.Kill()
}

// checkExport exports all usage, and checks that it has each key once, with its exact usage.
func (r *bulkRun) checkExport(n *process.Node, after string) commandCost {
	file, err := os.Create(filepath.Join(r.b.TempDir(), "usage.csv"))
	r.must(err)
	defer file.Close()
	cost := r.command(n, file, "usage", "--all", "--limit=monthly", "-ocsv")
	_, err = file.Seek(0, io.SeekStart)
	r.must(err)

	lines := bufio.NewScanner(file)
	lines.Scan()
	header := strings.Split(lines.Text(), ",")
	key, used := slices.Index(header, "org"), slices.Index(header, "used")
	if key < 0 || used < 0 {
		r.b.Fatalf("the export has the header %q", header)
	}
	seen := make([]bool, r.keys)
	for lines.Scan() {
		row := strings.Split(lines.Text(), ",")
		i, err := strconv.Atoi(strings.TrimPrefix(row[key], bulkKeyPrefix))
		r.must(err)
		if seen[i] || row[used] != strconv.Itoa(bulkUsage(i)) {
			r.b.Fatalf("after the %s, the export has %q; want one row with a usage of %d", after, row, bulkUsage(i))
		}
		seen[i] = true
	}
	r.must(lines.Err())
	if i := slices.Index(seen, false); i >= 0 {
		r.b.Fatalf("after the %s, the export lacks key %d", after, i)
	}
	return cost
}

func (r *bulkRun) measureRedis() {
	server := redis.Start(r.b, redis.Options{Args: []string{"--appendonly", "no"}})
	defer server.Kill()
	r.pipeline(server.Addr, r.keys, func(w io.Writer, i int) {
		fmt.Fprintf(w, "SET monthly:%s%08d %d EX 2592000\r\n", bulkKeyPrefix, i, bulkUsage(i))
	})
	before := r.redisSeconds(server)
	r.pipeline(server.Addr, 1, func(w io.Writer, _ int) { fmt.Fprint(w, "SAVE\r\n") }) // Server.Do would time out
	r.seconds["redis-save"] += r.redisSeconds(server) - before

	r.must(server.Restart(false))
	r.seconds["redis-load"] += r.redisSeconds(server)
	if keys, err := server.Ask("DBSIZE"); keys != int64(r.keys) {
		r.b.Fatalf("after its restart, Redis has %v keys, want %d: %v", keys, r.keys, err)
	}
}

// redisSeconds returns the CPU time that a server has used since its start.
func (r *bulkRun) redisSeconds(server *redis.Server) float64 {
	info, err := server.Ask("INFO", "server")
	r.must(err)
	_, rest, _ := strings.Cut(fmt.Sprint(info), "process_id:")
	var pid int
	_, err = fmt.Sscan(rest, &pid)
	r.must(err)
	return cpuSeconds(r.b, pid)
}

func cpuSeconds(b *testing.B, pid int) float64 { return (&server{pids: []int{pid}}).cpu(b) / 1e9 }

// pipeline sends commands to a Redis port without waiting for the replies, none of which may be an
// error. It returns after the last reply.
func (r *bulkRun) pipeline(addr string, commands int, write func(w io.Writer, i int)) {
	conn, err := new(net.Dialer).DialContext(r.b.Context(), "tcp", addr)
	r.must(err)
	defer conn.Close()
	r.must(conn.SetDeadline(time.Now().Add(bulkTimeout)))
	sent := make(chan error, 1)
	go func() {
		w := bufio.NewWriterSize(conn, 64<<10)
		for i := range commands {
			write(w, i)
		}
		fmt.Fprint(w, "QUIT\r\n")
		sent <- w.Flush()
	}()
	replies := bufio.NewScanner(bufio.NewReaderSize(conn, 64<<10))
	for replies.Scan() {
		if bytes.HasPrefix(replies.Bytes(), []byte("-")) {
			r.b.Fatalf("%s replied %s", addr, replies.Bytes())
		}
	}
	r.must(replies.Err())
	r.must(<-sent)
}

type commandCost struct {
	seconds float64 // the CPU time of the command and the node
	peak    float64 // the resident bytes of the command
}

func (r *bulkRun) record(step string, c commandCost) {
	r.seconds[step] += c.seconds
	r.peaks[step] = max(r.peaks[step], c.peak)
}

// command runs a command against a node.
func (r *bulkRun) command(n *process.Node, out io.Writer, args ...string) commandCost {
	var errs bytes.Buffer
	args = append(args, "--addr", n.HTTP, "--data-dir", n.Dir, "--timeout", bulkTimeout.String())
	cmd := exec.CommandContext(r.b.Context(), n.Binary, args...)
	cmd.Stdout, cmd.Stderr = out, &errs
	before := cpuSeconds(r.b, n.PID())
	child, err := program.Run(cmd)
	r.must(err)
	peak := watchPeak(cmd.Process.Pid, child.Ended)
	if child.Err != nil {
		r.b.Fatalf("%v: %v: %s", args, child.Err, &errs)
	}
	own := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return commandCost{cpuSeconds(r.b, n.PID()) - before + own.Seconds(), peak}
}

// watchPeak waits for a process to end, and returns its highest resident memory in bytes. It polls,
// because the peak in a child's resource usage is at least that of its parent.
func watchPeak(pid int, ended <-chan struct{}) (peak float64) {
	for {
		if resident, err := readPeakResident(pid); err == nil { // it fails once the process has ended
			peak = resident
		}
		select {
		case <-ended:
			return peak
		case <-time.After(10 * time.Millisecond):
		}
	}
}

func (r *bulkRun) must(err error) {
	r.b.Helper()
	if err != nil {
		r.b.Fatal(err)
	}
}
