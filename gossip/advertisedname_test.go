package gossip_test

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/gossip"
)

// record is the DNS record of a name. Without addresses, DNS is down.
type record struct{ addrs atomic.Pointer[[]string] }

func newRecord(addrs ...string) *record {
	r := new(record)
	r.set(addrs...)
	return r
}

func (r *record) set(addrs ...string) { r.addrs.Store(&addrs) }

func (r *record) lookup(context.Context, string, string) (ips []netip.Addr, err error) {
	for _, a := range *r.addrs.Load() {
		ips = append(ips, netip.MustParseAddrPort(a).Addr())
	}
	if len(ips) == 0 {
		return nil, &net.DNSError{Err: "server misbehaving", IsTemporary: true}
	}
	return ips, nil
}

// startNamed runs node i at addr. It advertises a name with the record r.
func (c *cluster) startNamed(i int, addr string, r *record) *node {
	cfg := c.config(i)
	cfg.Advertise = "edge.example:7946"
	return c.start(addr, cfg, func(g *gossip.Gossip) { g.ResolveWith(r.lookup) })
}

// reachedAt waits until all nodes list the node at addr, and it exchanges frames with the others.
func (c *cluster) reachedAt(n *node, addr string) {
	c.t.Helper()
	since, self := time.Now(), n.View().Self
	c.until(20*time.Second, self+" is reached at "+addr, func() bool {
		for _, o := range c.nodes {
			if m := o.member(self); m.Addr != addr || m.Writer != n.Config().Writer || !m.ProvenAt.After(since) {
				return false
			}
		}
		return n.View().Phase == gossip.Synced
	})
}

// waits checks that n stays out of the cluster for a minute, for this reason, and that the roster
// of the first node does not change.
func (c *cluster) waits(n *node, why string) {
	c.t.Helper()
	roster := c.nodes[0].View().Roster
	time.Sleep(time.Minute)
	if v := n.View(); v.Phase != gossip.Joining || !strings.Contains(v.PhaseNote, why) || c.nodes[0].View().Roster != roster {
		c.t.Fatalf("%v: %q, want it to wait because %q; the cluster has %+v", v.Phase, v.PhaseNote, why, c.nodes[0].View().Members)
	}
}

func TestANodeFindsTheAddressOfItsNameThatLeadsToIt(t *testing.T) {
	const unused = "10.0.0.99:7946"
	for name, addrs := range map[string][]string{
		"one address":       {address(2)},
		"several addresses": {address(0), unused, address(2)},
		"loopback first":    {"127.0.1.1:7946", address(2)},
		"only loopback":     {"127.0.1.1:7946"},
	} {
		for network, hairpins := range map[string]bool{"hairpinning": true, "no hairpinning": false} {
			t.Run(name+", "+network, func(t *testing.T) {
				story(t, 1, 2, func(t *testing.T, c *cluster, _ []*node) {
					if !hairpins {
						c.net.Cut(address(2), address(2))
					}
					c.reachedAt(c.startNamed(2, address(2), newRecord(addrs...)), address(2))
				})
			})
		}
	}
}

func TestALoopbackNameIsGivenAsTheCause(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, _ []*node) {
		const private = "192.168.0.3:7946"
		cfg := c.config(2)
		cfg.Advertise = "edge.example:7946"
		cfg.Transport = behindNAT{c.listen(address(2)), netip.MustParseAddrPort(private)}
		r := newRecord("127.0.1.1:7946")
		n := c.start(address(2), cfg, func(g *gossip.Gossip) { g.ResolveWith(r.lookup) })
		c.waits(n, "loopback address 127.0.1.1")
		r.set(address(2))
		c.reachedAt(n, address(2))
	})
}

// behindNAT is a transport that believes it listens on a private address.
type behindNAT struct {
	memberlist.NodeAwareTransport
	private netip.AddrPort
}

func (b behindNAT) FinalAdvertiseAddr(ip string, port int) (net.IP, int, error) {
	if ip == "" {
		return b.private.Addr().AsSlice(), int(b.private.Port()), nil
	}
	return b.NodeAwareTransport.FinalAdvertiseAddr(ip, port)
}

func TestAClusterOnLoopbackKeepsItsNames(t *testing.T) {
	story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
		const first, second = "127.0.0.1:7946", "127.0.0.2:7946"
		c.start(first, c.config(0))
		cfg := c.config(1)
		cfg.Advertise, cfg.Seeds = "edge.example:7946", []string{first}
		cfg.Transport = behindNAT{c.listen(second), netip.MustParseAddrPort(address(1))}
		c.reachedAt(c.start(second, cfg, func(g *gossip.Gossip) { g.ResolveWith(newRecord(second).lookup) }), second)
	})
}

func TestAReplacementJoinsOnceItsRecordChanges(t *testing.T) {
	story(t, 1, 3, func(t *testing.T, c *cluster, ns []*node) {
		c.crash(ns[2])
		r := newRecord(address(2))
		n := c.startNamed(2, address(3), r)
		c.waits(n, "do not reach this node at "+address(2))
		r.set(address(3))
		c.reachedAt(n, address(3))
	})
}

func TestAReplacementWaitsForTheNodeThatItReplaces(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, _ []*node) {
		r := newRecord(address(2))
		old := c.startNamed(2, address(2), r)
		c.reachedAt(old, address(2))
		n := c.startNamed(2, address(3), r)
		c.waits(n, "another process answers at "+address(2))
		r.set(address(3))
		c.waits(n, "replaces to stop")
		c.crash(old)
		c.reachedAt(n, address(3))
	})
}

func TestAReplacedMachineStaysOutWhileItsSuccessorRestarts(t *testing.T) {
	story(t, 1, 3, func(t *testing.T, c *cluster, ns []*node) {
		old := c.startNamed(2, address(3), newRecord(address(2)))
		c.waits(old, "another process answers")
		c.crash(ns[2])
		c.waits(old, "do not reach this node")
	})
}

func TestAWaitingNodeIsUnknownToThoseThatContactIt(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		ns[0].SetSeeds([]string{address(2)})
		c.startNamed(2, address(2), newRecord(address(1)))
		c.waits(c.nodes[2], "another process answers")
		if alive := ns[0].Alive(); alive != 2 {
			t.Errorf("memberlist knows %d nodes", alive)
		}
	})
}

// isolate cuts the links between addr and the first n addresses.
func (c *cluster) isolate(addr string, n int) {
	for i := range n {
		c.net.Cut(addr, address(i))
	}
}

// Without a peer, a node cannot tell a wrong address from NAT, and so it announces it.
func TestAMemberFollowsItsName(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		c.isolate(address(3), 2)
		r := newRecord(address(2))
		n := c.startNamed(2, address(3), r)
		time.Sleep(time.Minute)
		c.net.HealAll()
		c.until(time.Minute, "the wrong address is known", func() bool { return ns[0].member("c").Addr == address(2) })
		r.set(address(3))
		c.reachedAt(n, address(3))
		c.until(time.Minute, "memberlist has the new address", func() bool { return ns[0].LiveAddr(n.member("c")) == address(3) })
	})
}

func TestAMemberDoesNotFightForItsSuccessorsAddress(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, ns []*node) {
		c.isolate(address(3), 2)
		c.startNamed(2, address(3), newRecord(address(2)))
		time.Sleep(time.Minute)
		c.net.HealAll()
		successor := c.start(address(2), c.config(2))
		time.Sleep(time.Minute)
		entry := ns[0].member("c")
		time.Sleep(time.Minute)
		if now := ns[0].member("c"); now.Counter != entry.Counter || now.Writer != successor.Config().Writer {
			t.Errorf("the entry was %+v, and is %+v", entry, now)
		}
	})
}

func TestAMemberKeepsItsAddress(t *testing.T) {
	for name, s := range map[string]struct {
		record   []string
		isCutOff bool
	}{
		"reached, with a wrong record": {[]string{"10.0.0.99:7946"}, false},
		"reached, without DNS":         {nil, false},
		"cut off, with a wrong record": {[]string{"10.0.0.99:7946"}, true},
		"cut off, without DNS":         {nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, 2, func(t *testing.T, c *cluster, _ []*node) {
				r := newRecord(address(2))
				n := c.startNamed(2, address(2), r)
				c.reachedAt(n, address(2))
				entry := n.member("c")
				r.set(s.record...)
				if s.isCutOff {
					c.isolate(address(2), 2)
				}
				time.Sleep(time.Minute)
				c.net.HealAll()
				c.reachedAt(n, address(2))
				if now := n.member("c"); now.Counter != entry.Counter {
					t.Errorf("the entry was %+v, and is %+v", entry, now)
				}
			})
		})
	}
}

func TestAStartingNodeWaitsForDNS(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, _ []*node) {
		r := newRecord()
		n := c.startNamed(2, address(2), r)
		c.waits(n, "does not resolve")
		r.set(address(2))
		c.reachedAt(n, address(2))
	})
}

func TestAWaitingNodeStops(t *testing.T) {
	for name, r := range map[string]*record{"without DNS": newRecord(), "with a wrong record": newRecord(address(3))} {
		t.Run(name, func(t *testing.T) {
			story(t, 1, 1, func(t *testing.T, c *cluster, ns []*node) {
				n := c.startNamed(1, address(1), r)
				c.waits(n, "cannot advertise")
				if err := c.stop(n); err != nil || len(ns[0].View().Known) != 1 {
					t.Errorf("%v; the cluster knows %+v", err, ns[0].View().Known)
				}
			})
		})
	}
}

func TestANameThatDoesNotExistIsAnError(t *testing.T) {
	story(t, 1, 0, func(t *testing.T, c *cluster, _ []*node) {
		cfg, missing := c.config(0), &net.DNSError{Err: "no such host", IsNotFound: true}
		cfg.Advertise = "edge.example:7946"
		g, err := gossip.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		g.ResolveWith(func(context.Context, string, string) ([]netip.Addr, error) { return nil, missing })
		if err := g.Run(t.Context()); !errors.Is(err, missing) {
			t.Error(err)
		}
	})
}

func TestANodeStartsWhileDNSServersDisagree(t *testing.T) {
	story(t, 1, 2, func(t *testing.T, c *cluster, _ []*node) {
		var lookups atomic.Int32
		lookup := func(ctx context.Context, network, host string) ([]netip.Addr, error) {
			if lookups.Add(1)%3 != 0 {
				return nil, &net.DNSError{Err: "no such host", IsNotFound: true}
			}
			return newRecord(address(2)).lookup(ctx, network, host)
		}
		cfg := c.config(2)
		cfg.Advertise, cfg.AwaitAdvertise = "edge.example:7946", true
		c.reachedAt(c.start(address(2), cfg, func(g *gossip.Gossip) { g.ResolveWith(lookup) }), address(2))
	})
}
