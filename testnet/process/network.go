package process

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// Network is some machines, Linux network namespaces, whose links can be cut:
//
//	host ────── 10.77.x.254 ──┐
//	machine 0 ─ 10.77.x.1 ────┤ a bridge in one more namespace. nftables drops there what goes
//	machine 1 ─ 10.77.x.2 ────┘ from one machine to another, silently. The host's links stay.
type Network struct {
	t      testing.TB
	prefix string // of the namespaces' names: ocedge-PID-NETWORK-
	subnet int    // x
}

// Machine is where a node runs.
type Machine struct {
	Addr string   // its IP address
	wrap []string // words before a command that make it run there
}

var networks atomic.Int64 // of this process, for their names

// NewNetwork makes so many machines that end with the test. It needs Linux, root, iproute2 and nftables, and
// skips the test without them.
func NewNetwork(t testing.TB, machines int) *Network {
	t.Helper()
	for _, tool := range []string{"ip", "nft"} {
		tier.Tool(t, tool)
	}
	sweep()
	w := &Network{t: t, prefix: fmt.Sprintf("ocedge-%d-%d-", os.Getpid(), networks.Add(1))}
	router := w.prefix + "router"
	if err := run("ip", "netns", "add", router); err != nil {
		tier.Missing(t, "partitions need root: %v", err)
	}
	t.Cleanup(func() { remove(w.prefix) })
	// The kernel refuses a second link of the same name: so the subnet is ours alone.
	for try := 0; ; try++ {
		w.subnet = 1 + (os.Getpid()+try)%250
		err := run("ip", "link", "add", w.link(), "type", "veth", "peer", "name", "host", "netns", router)
		if err == nil {
			break
		}
		if try == 250 {
			t.Fatal("no free subnet: ", err)
		}
	}
	w.must("ip", "-n", router, "link", "add", "br0", "type", "bridge")
	w.must("ip", "-n", router, "link", "set", "br0", "up")
	w.must("ip", "-n", router, "link", "set", "host", "master", "br0", "up")
	w.must("ip", "addr", "add", w.addr(253)+"/24", "dev", w.link())
	w.must("ip", "link", "set", w.link(), "up")
	for i := range machines {
		name, port := w.prefix+strconv.Itoa(i), "port"+strconv.Itoa(i)
		w.must("ip", "netns", "add", name)
		w.must("ip", "link", "add", port, "netns", router, "type", "veth", "peer", "name", "eth0", "netns", name)
		w.must("ip", "-n", router, "link", "set", port, "master", "br0", "up")
		w.must("ip", "-n", name, "addr", "add", w.addr(i)+"/24", "dev", "eth0")
		w.must("ip", "-n", name, "link", "set", "lo", "up")
		w.must("ip", "-n", name, "link", "set", "eth0", "up")
	}
	w.nft("add table bridge edge",
		"add set bridge edge cuts { type ipv4_addr . ipv4_addr; }",
		"add chain bridge edge forward { type filter hook forward priority 0; }",
		"add rule bridge edge forward ip saddr . ip daddr @cuts drop")
	return w
}

// Machine is the i-th machine.
func (w *Network) Machine(i int) Machine {
	return Machine{w.addr(i), []string{"ip", "netns", "exec", w.prefix + strconv.Itoa(i)}}
}

// Host is the address at which the machines reach the test's process. No cut affects it.
func (w *Network) Host() string { return w.addr(253) }

// Name gives a name on every machine the addresses of some, as DNS does for the pods of a service. Nodes look it up anew within
// five seconds.
func (w *Network) Name(name string, machines ...int) {
	w.t.Helper()
	text := "127.0.0.1 localhost\n"
	for _, i := range machines {
		text += w.addr(i) + " " + name + "\n"
	}
	spaces, _ := filepath.Glob("/run/netns/" + w.prefix + "*")
	for _, space := range spaces {
		dir := filepath.Join(hostsOf, filepath.Base(space)) // ip puts it in the place of /etc/hosts, there only
		if err := os.MkdirAll(dir, 0o755); err != nil {
			w.t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, "hosts"), []byte(text), 0o644); err != nil {
			w.t.Fatal(err)
		}
	}
}

const hostsOf = "/etc/netns"

// Cut drops all traffic between two machines.
func (w *Network) Cut(a, b int) {
	w.t.Helper()
	w.nft(fmt.Sprintf("add element bridge edge cuts { %s . %s, %[2]s . %[1]s }", w.addr(a), w.addr(b)))
}

// Heal repairs every cut.
func (w *Network) Heal() { w.t.Helper(); w.nft("flush set bridge edge cuts") }

func (w *Network) addr(i int) string { return fmt.Sprintf("10.77.%d.%d", w.subnet, i+1) }
func (w *Network) link() string      { return fmt.Sprint("ocedge", w.subnet) }

func (w *Network) nft(commands ...string) {
	w.t.Helper()
	w.must("ip", "netns", "exec", w.prefix+"router", "nft", strings.Join(commands, "\n"))
}

func (w *Network) must(command ...string) {
	w.t.Helper()
	if err := run(command...); err != nil {
		w.t.Fatal(err)
	}
}

func run(command ...string) error {
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.Join(command, " "), err, out)
	}
	return nil
}

// sweep removes what a killed test left behind. Its processes have ended with it.
func sweep() {
	left, _ := filepath.Glob("/run/netns/ocedge-*")
	for _, file := range left {
		pid, _, _ := strings.Cut(strings.TrimPrefix(filepath.Base(file), "ocedge-"), "-")
		if _, err := os.Stat("/proc/" + pid); err != nil {
			remove("ocedge-" + pid + "-")
		}
	}
}

// remove deletes all namespaces whose names begin so. Their links go with them.
func remove(prefix string) {
	names, _ := filepath.Glob("/run/netns/" + prefix + "*")
	for _, name := range names {
		run("ip", "netns", "delete", filepath.Base(name))
		os.RemoveAll(filepath.Join(hostsOf, filepath.Base(name)))
	}
}
