package plan

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
)

// block blocks ip=value for the duration d, or permanently if d is 0. A value in CIDR notation is
// blocked as a network. An empty note lifts the block.
func (n *node) block(t testing.TB, value, note string, d time.Duration) {
	t.Helper()
	_, err := netip.ParsePrefix(value)
	u := ledger.Update{Key: "ip", Value: value, Block: &note, Terms: ledger.Terms{Network: err == nil}}
	if d != 0 {
		u.Terms.Until = crdt.StampAt(n.now.Add(d))
	}
	if err := n.Write([]ledger.Update{u}, func(*ledger.Account) {}); err != nil {
		t.Fatal(err)
	}
}

func (n *node) pass(d time.Duration) {
	n.now = n.now.Add(d)
	n.Tick()
}

func TestABlockThatEndsFreesItsRow(t *testing.T) {
	n := newNode()
	n.most = 3 * endsPerLock
	for i := range n.most {
		n.block(t, fmt.Sprint("a", i), "abuse", time.Hour)
	}
	n.Records().Drain(nil, false)
	n.Records().Changed()
	before := n.Changes()
	n.pass(time.Hour - time.Millisecond)
	if n.Changes() != before || !n.Of("ip", "a7").Blocked {
		t.Error("a block has ended early")
	}
	n.pass(time.Millisecond)
	if n.Changes() == before {
		t.Error("cached standings are still valid")
	}
	if page, _ := n.Page(0, 10); len(page) > 0 {
		t.Errorf("still listed: %v", page)
	}
	n.Tick()
	n.Tick()
	if got := n.Len(); got != (Len{Tombstones: n.most}) || n.Records().Changed() != 0 || len(n.Records().Drain(nil, false)) > 0 {
		t.Errorf("%+v, or the expiry has caused a write", got)
	}
	n.block(t, "new", "abuse", 100*24*time.Hour)
	n.pass(ledger.TombstoneTTL - time.Minute) // counted from the expiry
	n.Expire(unused)
	if n.Len() != (Len{Customers: 1, Tombstones: n.most}) {
		t.Errorf("%+v", n.Len())
	}
	n.pass(time.Hour)
	n.Expire(unused)
	if n.Len() != (Len{Customers: 1}) || !n.Of("ip", "new").Blocked {
		t.Errorf("%+v", n.Len())
	}
}

func TestOlderCopiesDoNotReviveABlockThatHasEnded(t *testing.T) {
	a, b, older := newNode(), newNode(), newNode()
	clock := a.config.Refill.AppendStored(nil)
	a.block(t, "x", "for good", 0)
	permanent := replicatest.Store(t, replica.NewSegments(a.config))
	a.block(t, "x", "briefly", time.Hour)
	account := a.Account("ip", "x")
	var legacy bytes.Buffer // format 6, which has no block with an expiry
	if err := msgpack.NewEncoder(&legacy).EncodeMulti(6, []any{account.Name, "", "", uint64(account.Block.At), 0}); err != nil {
		t.Fatal(err)
	}
	b.pass(2 * time.Hour)
	replicatest.Sync(t, a.Replica, b.Replica)
	permanent.Restore(t, replica.NewSegments(b.config), clock, b.now)
	for _, n := range []*node{a, b, older} {
		if err := n.Customers.LoadLegacy(legacy.Bytes()); err != nil {
			t.Fatal(err)
		}
		if got := n.Of("ip", "x").Blocked; got != (n == a) || n.log.Len() > 0 {
			t.Errorf("blocked: %v; log: %s", got, n.log.String())
		}
	}
}

// Nested networks are blocked, replaced and lifted, while the clock moves in both directions.
func TestNetworkBlocksAgreeWithALinearSearch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	random := func() netip.Addr {
		if r.IntN(2) == 0 {
			return netip.AddrFrom4([4]byte{10, byte(r.IntN(4)), 0, byte(r.IntN(4))})
		}
		return netip.AddrFrom16([16]byte{10, byte(r.IntN(4)), 7: byte(r.IntN(4))})
	}
	n, ends := newNode(), map[netip.Prefix]time.Time{}
	for step := range 5000 {
		a := random()
		network := netip.PrefixFrom(a, []int{8, 15, 16, 31, min(63, a.BitLen()-2)}[r.IntN(5)]).Masked()
		d := time.Duration(1+r.IntN(30)) * time.Second
		switch r.IntN(6) {
		case 0:
			n.block(t, network.String(), "abuse", 0)
			ends[network] = n.now.AddDate(1, 0, 0)
		case 1, 2:
			n.block(t, network.String(), "abuse", d)
			ends[network] = n.now.Add(d)
		case 3, 4:
			n.block(t, network.String(), "", 0)
			delete(ends, network)
		default:
			n.pass(d - 10*time.Second)
			n.Tick()
		}
		a, want, bits, live := random(), "", 0, 0
		for network, end := range ends {
			if !end.After(n.now) {
				continue
			}
			live++
			if network.Contains(a) && network.Bits() > bits {
				want, bits = "ip="+network.String(), network.Bits()
			}
		}
		value := a.String()
		if a.Is6() {
			value = netip.PrefixFrom(a, 64).String()
		}
		if got := n.NetworkBlock("IP", value).Name; got != want || n.Len().Customers != live || n.HasBlockedNetworks() != (live > 0) || n.NetworkBlock("other", value).Name != "" {
			t.Fatalf("step %d: %s is in %q, want %q; %+v, want %d customers", step, value, got, want, n.Len(), live)
		}
	}
	for network := range ends {
		n.block(t, network.String(), "", 0)
	}
	if n.HasBlockedNetworks() || n.nextEnd.Load() != 0 {
		t.Error("lifted blocks are still indexed")
	}
}

// withNetworks blocks networks of 17 prefix lengths below 128.0.0.0.
func withNetworks(t testing.TB, count int) *node {
	n, r := newNode(), rand.New(rand.NewPCG(1, 2))
	for n.Len().Customers < count {
		a := netip.AddrFrom4([4]byte{byte(r.IntN(128)), byte(r.Int()), byte(r.Int()), byte(r.Int())})
		n.block(t, netip.PrefixFrom(a, 15+r.IntN(17)).Masked().String(), "abuse", time.Hour)
	}
	return n
}

func TestANetworkLookupAllocatesNothing(t *testing.T) {
	n := withNetworks(t, 1000)
	n.block(t, "2001:db8::/32", "abuse", time.Hour)
	for _, value := range []string{"203.0.113.7", "2001:db8:1::/64", "2002::/64", "9f86d081884c7d659a2feaa0c55ad015"} {
		if allocs := testing.AllocsPerRun(100, func() { n.NetworkBlock("ip", value) }); allocs > 0 {
			t.Errorf("%s: %v allocations", value, allocs)
		}
	}
}

func BenchmarkNetworkBlock(b *testing.B) {
	n, values := withNetworks(b, 100_000), make([]string, 1<<16)
	for i := range values {
		values[i] = fmt.Sprintf("203.%d.%d.7", i>>8, i&255)
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		n.NetworkBlock("ip", values[i%len(values)])
	}
}
