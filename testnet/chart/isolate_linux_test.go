package chart

import (
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
)

const (
	isolatedFlag = "TESTNET_ISOLATED"
	kubeletFlag  = "TESTNET_KUBELET" // real or stand-in; by default, the real one where the machine allows it
)

// isolate runs the calling test again in new namespaces, which end with it. It reports whether the
// caller is that run.
func isolate(t *testing.T) bool {
	t.Helper()
	if os.Getenv(isolatedFlag) != "" {
		return true
	}
	if testing.Short() {
		t.Skip("it starts Kubernetes; run bash testnet/test.sh full, or leave out -short")
	}
	for _, tool := range strings.Fields("etcd kube-apiserver kube-controller-manager kube-scheduler coredns kubectl helm ip nsenter chroot") {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("optional: %s is not installed", tool)
		}
	}
	if exec.Command("unshare", "-nmpuiCf", "true").Run() != nil {
		t.Skip("optional: namespaces need root")
	}
	dir := t.TempDir()
	kind, cgroups := chooseKubelet(t)
	const script = `for group in $0; do echo $$ >$group/cgroup.procs; done; exec unshare -nmpuiCf --mount-proc --propagation private --kill-child "$@"`
	child := exec.CommandContext(t.Context(), "sh", "-ec", script, strings.Join(cgroups, " "), os.Args[0], "-test.v", "-test.run", "^"+t.Name()+"$")
	child.Env = append(os.Environ(), isolatedFlag+"=1", kubeletFlag+"="+kind, "TESTNET_BINARIES="+filepath.Dir(binary), "TMPDIR="+dir)
	child.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out, err := child.CombinedOutput()
	t.Log(strings.NewReplacer("=== ", "", "--- ", "").Replace(string(out))) // so that tools do not take these for tests
	if err != nil {
		t.Fatal(err)
	}
	return false
}

// chooseKubelet returns the value of kubeletFlag for the isolated run, and the cgroups that it must
// enter.
func chooseKubelet(t *testing.T) (kind string, cgroups []string) {
	t.Helper()
	wanted := os.Getenv(kubeletFlag)
	var err error
	switch wanted {
	case "", "real":
		_, err = findRealKubelet()
	case "stand-in":
		err = errors.New(kubeletFlag + " says so")
	default:
		t.Fatalf("%s is %q; use real or stand-in", kubeletFlag, wanted)
	}
	if err == nil {
		cgroups, err = createCgroups(t)
	}
	if err == nil {
		t.Log("it uses the real kubelet")
		return "real", cgroups
	}
	if wanted == "real" {
		t.Fatalf("the real kubelet cannot run here: %v", err)
	}
	t.Logf("it uses the stand-in for the kubelet: %v", err)
	return "stand-in", nil
}

// createCgroups creates a child of the test's cgroup in each hierarchy of cgroup v1.
func createCgroups(t *testing.T) (groups []string, err error) {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil || !strings.Contains(string(own), ":memory:") {
		return nil, errors.Join(err, errors.New("the machine does not use cgroup v1"))
	}
	name := "openclaw-" + rand.Text()
	for _, hierarchy := range regexp.MustCompile(`(?m)^\d+:(?:name=)?([^:]+):(\S+)$`).FindAllStringSubmatch(string(own), -1) {
		groups = append(groups, filepath.Join("/sys/fs/cgroup", hierarchy[1], hierarchy[2], name))
	}
	removeAfterwards(t, groups)
	// The cluster gets the CPU weight of its eight daemons. With that of one process, probes time
	// out on a busy machine.
	const script = `for group; do
		mkdir $group; cd $group
		[ ! -e cpuset.cpus ] || { cat ../cpuset.cpus >cpuset.cpus; cat ../cpuset.mems >cpuset.mems; }
		[ ! -e cpu.shares ] || echo 8192 >cpu.shares
	done`
	if out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, groups...)...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	return groups, nil
}

// removeAfterwards removes cgroups when the test ends. Unlike namespaces, they outlive their
// processes, and a test that is killed or times out runs no cleanup. So a process in a session of
// its own does it, as soon as its standard input is closed.
func removeAfterwards(t *testing.T, groups []string) {
	t.Helper()
	const script = `trap '' HUP INT TERM; cat
		for attempt in $(seq 600); do
			left=
			for group; do
				[ -d $group ] || continue
				for state in $(find $group -name freezer.state); do echo THAWED >$state; done # a frozen process cannot die
				find $group -depth -type d -delete || left=1
			done
			[ $left ] || exit 0
			sleep 0.1
		done
		exit 1`
	remover := exec.Command("sh", append([]string{"-c", script, "sh"}, groups...)...)
	remover.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	stdin, err := remover.StdinPipe()
	if err == nil {
		err = remover.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(stdin.Close(), remover.Wait()); err != nil {
			t.Errorf("removing %v: %v", groups, err)
		}
	})
}
