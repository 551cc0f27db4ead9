package cluster_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// wantFindings compares the IDs of a node's findings and its spare voters, in /v1/cluster and in
// the metrics.
func wantFindings(o *harness.Operator, ids string, spare int) {
	o.T.Helper()
	c := o.Cluster()
	var got []string
	for _, f := range c.Findings {
		got = append(got, f.ID)
	}
	if strings.Join(got, " ") != ids || *c.SpareVoters != spare {
		o.T.Errorf("%s has %d spare voters and the findings %+v; want %d and %q", c.Node, *c.SpareVoters, c.Findings, spare, ids)
	}
	if series := fmt.Sprintf("\nopenclaw_cluster_spare_voters %d\n", spare); !strings.Contains(o.Server().Page(), series) {
		o.T.Errorf("%s does not export %q", c.Node, series)
	}
}

// leaderFirst waits for a leader, and moves it to the front.
func leaderFirst(nodes []*harness.Operator) {
	time.Sleep(10 * time.Second)
	leader := nodes[0].Cluster().Coordinator
	i := slices.IndexFunc(nodes, func(o *harness.Operator) bool { return o.Config.Node == leader })
	nodes[0], nodes[i] = nodes[i], nodes[0]
}

func TestEveryNodeReportsAVoterWhoseTCPPortIsClosed(t *testing.T) {
	harness.Story(t, 3, strictYAML, func(network *memnet.Network, nodes []*harness.Operator) {
		leaderFirst(nodes)
		leader, other, closed := nodes[0], nodes[1], nodes[2]
		for _, o := range nodes {
			wantFindings(o, "", 1)
		}
		network.CutTCP(leader.Addr, closed.Addr)
		network.CutTCP(other.Addr, closed.Addr)
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			wantFindings(o, "tcp_blocked no_log", 0)
		}
		network.HealAll()
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			wantFindings(o, "", 1)
		}
	})
}

// Nothing fails until the leader does, so every node must say that it may not.
func TestEveryNodeReportsABrokenLinkBetweenFollowers(t *testing.T) {
	for id, cut := range map[string]func(*memnet.Network, string, string){"tcp_blocked": (*memnet.Network).CutTCP, "link_failing": (*memnet.Network).Cut} {
		harness.Story(t, 3, strictYAML, func(network *memnet.Network, nodes []*harness.Operator) {
			leaderFirst(nodes)
			cut(network, nodes[1].Addr, nodes[2].Addr)
			time.Sleep(20 * time.Second)
			for _, o := range nodes {
				wantFindings(o, id, 0)
			}
			network.HealAll()
		})
	}
}

// tunnel is a transport whose connections open, but lose everything after their first bytes while
// isNarrow is set.
type tunnel struct {
	memberlist.NodeAwareTransport
	isNarrow *atomic.Bool
}

func (t tunnel) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	c, err := t.NodeAwareTransport.DialAddressTimeout(a, timeout)
	if err != nil {
		return nil, err
	}
	return tunneled{c, t.isNarrow}, nil
}

type tunneled struct {
	net.Conn
	isNarrow *atomic.Bool
}

func (c tunneled) Write(b []byte) (int, error) {
	if len(b) > 1 && c.isNarrow.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func TestConnectionsThatStallAreBlamedOnTheMTU(t *testing.T) {
	harness.Story(t, 3, strictYAML, func(_ *memnet.Network, nodes []*harness.Operator) {
		var isNarrow atomic.Bool
		for _, o := range nodes {
			o.WrapTransport = func(inner memberlist.NodeAwareTransport) memberlist.NodeAwareTransport {
				return tunnel{inner, &isNarrow}
			}
			o.Restart()
		}
		time.Sleep(10 * time.Second)
		isNarrow.Store(true)
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			wantFindings(o, "strict_unavailable", -1)
			if why := o.Cluster().StrictUnavailable; !strings.Contains(why, "MTU") || strings.Contains(why, "port") {
				o.T.Errorf("%s says %q", o.Config.Node, why)
			}
		}
		isNarrow.Store(false)
		time.Sleep(20 * time.Second)
		for _, o := range nodes {
			wantFindings(o, "", 1)
		}
	})
}
