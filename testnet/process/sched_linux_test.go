package process_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestSocketSelectsBatchScheduling(t *testing.T) {
	seeds.SkipSlow(t)
	own, err := unix.SchedGetAttr(0, 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		nice   int32
		socket string
	}{{0, "s"}, {1, "s"}, {0, ""}} {
		want := own.Policy
		if c.socket != "" && own.Nice+c.nice == 0 && own.Policy == unix.SCHED_NORMAL {
			want = unix.SCHED_BATCH
		}
		cmd := exec.Command("nice", "-n", fmt.Sprint(c.nice), process.Binary(t), "--http-socket="+c.socket, "--data-dir", "data",
			"--http", "127.0.0.1:0", "--grpc", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--metrics-port", "0")
		cmd.Dir = t.TempDir()
		child, err := program.Run(cmd)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(child.Kill)
		nodetest.Eventually(t, "the node has started", func() bool {
			_, err := os.Stat(filepath.Join(cmd.Dir, "data"))
			return err == nil
		})
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", cmd.Process.Pid))
		if err != nil {
			t.Fatal(err)
		}
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name())
			if got, err := unix.SchedGetAttr(id, 0); err != nil || got.Policy != want {
				t.Errorf("%+v: thread %d has %+v, %v; want policy %d", c, id, got, err, want)
			}
		}
	}
}
