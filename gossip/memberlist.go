package gossip

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/gossip/protocol"
)

const (
	maxInbox      = 4096     // most received frames that wait to be processed
	maxInboxBytes = 32 << 20 // limit on the total size of the waiting frames
	probeInterval = 1500 * time.Millisecond
	probeTimeout  = 700 * time.Millisecond
	tcpTimeout    = 5 * time.Second
)

// open binds the addresses and makes memberlist listen.
func (r *runner) open(ctx context.Context) error {
	cfg := &r.g.cfg
	c := memberlist.DefaultLANConfig()
	c.Name = memberName(cfg.Node, cfg.Writer)
	c.Label = cfg.Cluster
	c.Keyring = r.g.keyring
	c.Delegate = r
	c.Events = r
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = cfg.Encryption == Require, cfg.Encryption != Accept
	c.ProbeInterval = probeInterval
	c.ProbeTimeout = probeTimeout
	c.SuspicionMult = 4
	c.GossipInterval, c.GossipNodes = 200*time.Millisecond, 4
	c.EnableCompression = false
	c.UDPBufferSize = 1400
	c.TCPTimeout = tcpTimeout
	c.Logger, c.LogOutput = log.New(logWriter{r.g}, "", 0), nil
	var err error
	if c.AdvertiseAddr, c.AdvertisePort, err = cfg.advertised(ctx); err != nil {
		return err
	}
	inner, listening := cfg.Transport, ""
	if inner == nil {
		t, err := listen(ctx, cfg.Bind, c.Logger)
		if err != nil {
			return err
		}
		inner, r.sockets = t, t
		host, _, _ := net.SplitHostPort(cfg.Bind)
		listening = net.JoinHostPort(host, strconv.Itoa(int(t.addr().Port())))
		c.AdvertisePort = cmp.Or(c.AdvertisePort, int(t.addr().Port()))
	}
	t := newTransport(inner, r.g.counts.drop)
	t.streams.acceptRaw = r.g.acceptRaw
	c.Transport, r.transport = t, t
	if r.ml, err = memberlist.Create(c); err != nil {
		_ = t.Shutdown()
		return fmt.Errorf("gossip: %w", err)
	}
	r.addr = r.liveNodes()[c.Name]
	r.g.addr = cmp.Or(listening, r.addr)
	return nil
}

// NodeMeta implements memberlist.Delegate. It announces our version.
func (r *runner) NodeMeta(int) []byte { return strconv.AppendInt(nil, Version, 10) }

// announcedVersion parses the version in another node's metadata, or returns 0. Later versions may append words after the number.
func announcedVersion(meta []byte) int {
	number, _, _ := strings.Cut(string(meta), " ")
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil {
		return 0
	}
	return int(n)
}

// NotifyMsg implements memberlist.Delegate. It is called concurrently and must not block.
func (r *runner) NotifyMsg(b []byte) {
	r.g.counts.received(len(b))
	if len(b) > protocol.MaxFrame {
		r.g.counts.drop(protocol.DropOversize)
		return
	}
	if isCallMessage(b) {
		r.receiveCall(b)
		return
	}
	if r.inboxBytes.Add(int64(len(b))) <= maxInboxBytes {
		select {
		case r.inbox <- received{append([]byte(nil), b...), time.Now()}:
			return
		default:
		}
	}
	r.inboxBytes.Add(-int64(len(b)))
	r.g.counts.drop(dropQueue)
}

// GetBroadcasts implements memberlist.Delegate.
func (r *runner) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate: nodes that join exchange their rosters.
func (r *runner) LocalState(bool) (b []byte) {
	r.step(func(n *protocol.Node, _ time.Time) { b = n.Roster() })
	return b
}

// MergeRemoteState implements memberlist.Delegate.
func (r *runner) MergeRemoteState(b []byte, _ bool) {
	if len(b) > protocol.MaxRosterBytes {
		r.g.counts.drop(protocol.DropOversize)
	} else if len(b) > 0 {
		r.step(func(n *protocol.Node, now time.Time) { n.MergeRoster(now, b) })
	}
}

// liveNode is a node that memberlist considers alive.
type liveNode struct {
	addr    string
	version int
}

// NotifyJoin implements memberlist.EventDelegate.
func (r *runner) NotifyJoin(n *memberlist.Node) {
	r.liveMu.Lock()
	defer r.liveMu.Unlock()
	if len(r.live) < 4*protocol.MaxRoster {
		r.live[n.Name] = liveNode{n.Address(), announcedVersion(n.Meta)}
	}
}

// NotifyUpdate implements memberlist.EventDelegate.
func (r *runner) NotifyUpdate(n *memberlist.Node) { r.NotifyJoin(n) }

// NotifyLeave implements memberlist.EventDelegate.
func (r *runner) NotifyLeave(n *memberlist.Node) {
	r.liveMu.Lock()
	defer r.liveMu.Unlock()
	delete(r.live, n.Name)
}

// liveNode returns the process of a node that has this writer ID, if memberlist considers it alive.
func (r *runner) liveNode(node string, writer uint64) (liveNode, bool) {
	r.liveMu.Lock()
	defer r.liveMu.Unlock()
	n, ok := r.live[memberName(node, writer)]
	return n, ok
}

// liveNodes returns the names and addresses of all live nodes, this one included. (memberlist's own Members races with its updates.)
func (r *runner) liveNodes() map[string]string {
	r.liveMu.Lock()
	defer r.liveMu.Unlock()
	addrs := make(map[string]string, len(r.live))
	for name, n := range r.live {
		addrs[name] = n.addr
	}
	return addrs
}

// memberName returns the name of a node within memberlist. It includes the writer ID and so changes with each start, because memberlist rejects a
// known name on a new port for most of a minute.
func memberName(node string, writer uint64) string { return fmt.Sprintf("%s-%016x", node, writer) }

// nodeName extracts the node's name from a result of memberName.
func nodeName(name string) string {
	if i := len(name) - 17; i > 0 && name[i] == '-' {
		return name[:i]
	}
	return name
}

// resolve looks up the addresses of a host:port.
func resolve(ctx context.Context, hostport string) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(hostport)
	if err != nil {
		return nil, err
	}
	n, err := net.DefaultResolver.LookupPort(ctx, "udp", port)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", cmp.Or(host, "0.0.0.0")) // the host is empty in an address such as ":7946"
	as := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		as[i] = netip.AddrPortFrom(ip.Unmap(), uint16(n))
	}
	return as, err
}
