package clients

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// dropPackets makes connections to an address hang, by filling the queue of a socket that accepts none.
func dropPackets(t *testing.T, address netip.AddrPort) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: address.Addr().As4(), Port: int(address.Port())}), unix.Listen(fd, 0)); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", address.String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
}

// A seed's bits choose the distance, whether the name has an address that drops packets, and
// whether its record moves.
func TestClientsReachWhatOtherProgramsReach(t *testing.T) {
	nodes := startCluster(t, config)
	if out, err := exec.Command("unshare", "-rm", "true").CombinedOutput(); err != nil {
		tier.Missing(t, "needs a mount namespace: %v: %s", err, out)
	}
	for _, seed := range seeds.List(t, 30) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			eachDriver(t, func(t *testing.T, command []string) { playReach(t, seed, command, nodes[0]) })
		})
	}
}

func playReach(t *testing.T, seed uint64, command []string, n *process.Node) {
	hosts := filepath.Join(t.TempDir(), "hosts")
	isolated := []string{"unshare", "-rm", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, hosts}
	p := &proxy{addr: process.FreeAddr(t), node: n.HTTP, distance: time.Duration(seed>>2&1) * 150 * time.Millisecond, seen: map[string]int{}}
	_, port, _ := net.SplitHostPort(p.addr)
	dropped := ""
	if seed&1 == 1 {
		dropped = "127.0.0.8 edge.test\n"
		dropPackets(t, netip.MustParseAddrPort("127.0.0.8:"+port))
	}
	moveTo := func(ip string) {
		p.inject(t, refuse)
		p.addr = ip + ":" + port
		p.inject(t, "")
		if err := os.WriteFile(hosts, []byte(dropped+ip+" edge.test\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	moveTo("127.0.0.9")
	d := startDriver(t, slices.Concat(isolated, command), nil)
	d.proxies = []*proxy{p}
	defer d.stop(t)
	connect := func(timeout int) {
		expect(t, "new", d.call(t, object{"op": "new", "nodes": []string{"http://edge.test:" + port}, "timeout_ms": timeout, "on_failure": "open"}), nil)
	}
	degraded := func(count int) any {
		return d.call(t, object{"op": "load", "limit": "two", "key": newKey(), "count": count, "concurrency": min(count, 20)})["degraded"]
	}
	awaitColdBursts := func(what string) {
		isDecided := func() bool { return isZero(degraded(8)) }
		isDecidedCold := func() bool {
			p.inject(t, refuse) // closes the connections
			p.inject(t, "")
			return isDecided()
		}
		if !eventually(func() bool { return isDecided() && isDecidedCold() && isDecidedCold() }) {
			t.Fatalf("%s, new connections are not decided:\n%.2000s", what, &d.stderr)
		}
	}

	connect(0)
	awaitColdBursts("at first")
	if seed&2 == 2 {
		moveTo("127.0.0.10")
		awaitColdBursts("after the record has moved")

		former := p
		defer former.inject(t, refuse)
		eventually(func() bool { return isZero(degraded(100)) })
		former.resetCounts()
		former.inject(t, hang)
		p = &proxy{node: former.node, distance: former.distance, seen: map[string]int{}}
		d.proxies[0] = p
		moveTo("127.0.0.11")
		if !eventually(func() bool { return isZero(degraded(1)) }) || former.count("take") > 1 {
			t.Errorf("%d calls have waited at the former address, want one", former.count("take"))
		}
	}

	connect(situationTimeout)
	eventually(func() bool { return isZero(degraded(1)) })
	if err := unix.Prlimit(d.pid, unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: 3}, nil); err != nil {
		t.Fatal(err)
	}
	if got := degraded(40); !isZero(got) || strings.Contains(strings.ToLower(d.stderr.String()), "open files") {
		t.Errorf("without free files, %v of 40 calls are degraded:\n%.2000s", got, &d.stderr)
	}
}
