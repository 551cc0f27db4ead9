package cluster

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// This test logs the figures of the sizing page:
//
//	OPENCLAW_LONG=1 go test ./node/internal/tests/cluster -v -run TestTrafficBetweenRegions
func TestTrafficBetweenRegions(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it simulates up to 30 busy nodes; run it with OPENCLAW_LONG=1")
	}
	for _, nodes := range []int{3, 9, 30} {
		for kind, settings := range map[string]string{"bucket": "refill_rate: 1000/m", "sliding": "window: 1m, sliding: true"} {
			t.Run(fmt.Sprint(kind, ",nodes=", nodes), func(t *testing.T) {
				harness.Bubble(t, func(t *testing.T, net *memnet.Network) { measureTraffic(t, net, nodes, settings) })
			})
		}
	}
}

// measureTraffic sends 500 takes a second for 1,000 keys to random nodes in three regions.
func measureTraffic(t *testing.T, net *memnet.Network, nodes int, settings string) {
	const perSecond, keys, lasts = 500, 1000, 20 * time.Second
	net.Default(memnet.Link{Delay: 20 * time.Millisecond})
	var sent atomic.Int64
	var ms []*harness.Machine
	for i := range nodes {
		m := harness.NewMachine(t, net, i, "")
		m.Config = fixture.WithFile(t, m.Config, harness.AccountsFile(1, "limits: [{name: api, key: org, capacity: 1000, "+settings+"}]"))
		m.Config.Region, m.Config.GossipKeys = fmt.Sprint("region-", regionOf(m.Addr)), [][]byte{bytes.Repeat([]byte{1}, 32)}
		m.WrapTransport = func(to memberlist.NodeAwareTransport) memberlist.NodeAwareTransport {
			return &wanMeter{to, regionOf(m.Addr), &sent}
		}
		if i > 0 {
			m.Config.Join = []string{ms[0].Addr}
		}
		ms = append(ms, m)
	}
	harness.StartAll(ms...)
	defer harness.StopAll(ms...)
	rng := rand.New(rand.NewPCG(1, 2))
	load := func(d time.Duration) {
		for range d * perSecond / time.Second {
			ms[rng.IntN(nodes)].MustTake("api", fmt.Sprintf("key-%012d", rng.IntN(keys)), 1)
			time.Sleep(time.Second / perSecond)
		}
	}
	rate := func(during func(time.Duration)) float64 {
		before := sent.Load()
		during(lasts)
		return float64(sent.Load()-before) / lasts.Seconds()
	}
	time.Sleep(10 * time.Second)
	idle := rate(time.Sleep)
	load(time.Minute)
	each := (rate(load) - idle) / perSecond
	t.Logf("%.1f kB/s when idle, and %.0f bytes for each decision", idle/1e3, each)
	if each <= 0 {
		t.Error("the meter has missed the takes")
	}
}

func regionOf(addr string) int { return int(netip.MustParseAddrPort(addr).Addr().As4()[3] % 3) }

// wanMeter counts the bytes that a node sends to other regions, with the IP and UDP headers of packets.
type wanMeter struct {
	memberlist.NodeAwareTransport
	region int
	sent   *atomic.Int64
}

func (w *wanMeter) WriteToAddress(b []byte, to memberlist.Address) (time.Time, error) {
	const headers = 20 + 8
	if regionOf(to.Addr) != w.region {
		w.sent.Add(int64(headers + len(b)))
	}
	return w.NodeAwareTransport.WriteToAddress(b, to)
}

func (w *wanMeter) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := w.NodeAwareTransport.DialAddressTimeout(to, timeout)
	if err != nil || regionOf(to.Addr) == w.region {
		return conn, err
	}
	return meteredConn{conn, w.sent}, nil
}

type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c meteredConn) Write(b []byte) (int, error) {
	c.sent.Add(int64(len(b)))
	return c.Conn.Write(b)
}
