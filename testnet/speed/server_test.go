package speed_test

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/program"
)

// server is one or more processes on the first core.
type server struct {
	url      string
	pids     []int
	children []*program.Child
}

func (s *server) start(b testing.TB, words ...string) { s.add(b, onCore("0", words...)) }

func onCore(core string, words ...string) *exec.Cmd {
	cmd := exec.Command("taskset", append([]string{"-c", core}, words...)...)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	return cmd
}

func (s *server) add(b testing.TB, cmd *exec.Cmd) {
	child, err := program.Run(cmd)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(child.Kill)
	s.pids, s.children = append(s.pids, cmd.Process.Pid), append(s.children, child)
}

func (s *server) stop() {
	for _, child := range s.children {
		child.Kill()
	}
}

var answered = regexp.MustCompile(`(\d+) requests in`)

// cpuPerRequest runs wrk, and returns the server's CPU time for each request, in nanoseconds. The
// measurement continues after the load for the duration in the parameter rest.
func (s *server) cpuPerRequest(b *testing.B, script string, load, rest time.Duration) float64 {
	before := s.cpu(b)
	words := []string{"wrk", "-t1", "-c32", fmt.Sprintf("-d%.0fs", max(load.Seconds(), 1)), "-s", script, s.url}
	if load < time.Second { // wrk accepts only whole seconds, but also reports when it is interrupted
		words = append([]string{"timeout", "--preserve-status", "-s", "INT", fmt.Sprint(load.Seconds())}, words...)
	}
	out, err := exec.Command("taskset", append([]string{"-c", "1"}, words...)...).Output()
	found := answered.FindSubmatch(out)
	if err != nil || found == nil || strings.Contains(string(out), "Non-2xx") || strings.Contains(string(out), "Socket errors") {
		b.Fatalf("wrk: %v\n%s", err, out)
	}
	time.Sleep(rest)
	n, _ := strconv.ParseFloat(string(found[1]), 64)
	return (s.cpu(b) - before) / n
}

// cpu returns the CPU time of all threads so far, in nanoseconds.
func (s *server) cpu(b testing.TB) (sum float64) {
	for _, pid := range s.pids {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
		for _, thread := range threads {
			text, unread := os.ReadFile(thread)
			first, _, _ := strings.Cut(string(text), " ")
			n, bad := strconv.ParseFloat(first, 64)
			sum, err = sum+n, cmp.Or(err, unread, bad)
		}
		if err != nil || len(threads) == 0 {
			b.Fatalf("cannot read the CPU time of process %d: %v", pid, err)
		}
	}
	return sum
}

// await waits until a URL on loopback returns 200 with a body that matches a pattern.
func await(b testing.TB, url, pattern string) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	nodetest.Eventually(b, url+" responds", func() bool {
		response, err := client.Get(url)
		if err != nil {
			return false
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return response.StatusCode == http.StatusOK && regexp.MustCompile("(?s)"+pattern).Match(body)
	})
}

func needs(b *testing.B, programs ...string) {
	for _, name := range programs {
		if _, err := exec.LookPath(name); err != nil {
			b.Skip(err)
		}
	}
}

func writeFile(b testing.TB, dir, name, text string) string {
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
	return file
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
