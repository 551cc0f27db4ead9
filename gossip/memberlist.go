package gossip

import (
	"cmp"
	"context"
	"errors"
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
	bulkFrame     = 64 << 10 // frames of this size wait in a queue of their own
	probeInterval = 1500 * time.Millisecond
	probeTimeout  = 700 * time.Millisecond
	tcpTimeout    = 5 * time.Second

	resolveTimeout = 2 * time.Second
)

// endpoint is a memberlist and the address that it advertises. memberlist cannot change that
// address, so moveTo replaces both.
type endpoint struct {
	list   *memberlist.Memberlist // not embedded, or every package that reaches runner.ml would compile wrappers for its methods
	addr   string
	hidden bool // it sends and answers pings, but knows no node, not even itself, and so announces none
}

var errHidden = errors.New("this node is still testing its address")

// hide is the memberlist.AliveDelegate of a hidden endpoint.
type hide struct{}

func (hide) NotifyAlive(*memberlist.Node) error { return errHidden }

// addr returns the address at which peers reach this node.
func (r *runner) addr() string { return r.ml.Load().addr }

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
	if c.AdvertiseAddr, c.AdvertisePort, err = r.g.advertised(ctx); err != nil {
		return err
	}
	inner, listening := cfg.Transport, ""
	if inner == nil {
		t, err := r.g.listen(ctx, cfg.Bind, c.Logger)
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
	c.Transport, r.transport = sharedTransport{t}, t
	r.mlConfig = *c
	if err := r.startMemberlist(*c, cfg.advertisesName()); err != nil {
		_ = t.Shutdown()
		return err
	}
	r.g.addr = cmp.Or(listening, r.addr())
	if cfg.advertisesName() {
		r.bound, _ = netip.ParseAddrPort(r.addr()) // startMemberlist has formatted it
	} else if r.sockets != nil && r.addr() != listening { // the node prints its listening address anyway
		r.logAddress()
	}
	return nil
}

func (r *runner) startMemberlist(c memberlist.Config, hidden bool) error {
	ip, port, err := c.Transport.FinalAdvertiseAddr(c.AdvertiseAddr, c.AdvertisePort)
	if err != nil {
		return fmt.Errorf("gossip: advertise address: %w", err)
	}
	if hidden {
		c.Alive = hide{}
	}
	ml, err := memberlist.Create(&c)
	if err != nil {
		return fmt.Errorf("gossip: %w", err)
	}
	r.ml.Store(&endpoint{ml, net.JoinHostPort(ip.String(), strconv.Itoa(port)), hidden})
	return nil
}

// moveTo replaces the endpoint with one at a. The roster keeps the previous address until takeName.
func (r *runner) moveTo(a netip.AddrPort, hidden bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	old := r.ml.Load()
	if r.node == nil || old.addr == a.String() && old.hidden == hidden {
		return nil
	}
	r.liveMu.Lock()
	clear(r.live)
	r.liveMu.Unlock()
	c := r.mlConfig
	c.AdvertiseAddr, c.AdvertisePort = a.Addr().String(), int(a.Port())
	if err := r.startMemberlist(c, hidden); err != nil {
		return err
	}
	return old.list.Shutdown()
}

// announcedVersion parses the version in another node's metadata, or returns 0, as for 667cf90.
// See metadata.go for the format.
func announcedVersion(node *memberlist.Node) int {
	number, _, _ := strings.Cut(string(node.Meta), " ")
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
	inbox := r.inbox
	if len(b) >= bulkFrame {
		inbox = r.bulk
	}
	if r.inboxBytes.Add(int64(len(b))) <= maxInboxBytes {
		select {
		case inbox <- received{append([]byte(nil), b...), time.Now()}:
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
	addr     string
	version  int
	metadata string
}

// NotifyJoin implements memberlist.EventDelegate.
func (r *runner) NotifyJoin(n *memberlist.Node) {
	r.liveMu.Lock()
	defer r.liveMu.Unlock()
	if len(r.live) < 4*protocol.MaxRoster {
		r.live[n.Name] = liveNode{n.Address(), r.g.versionOf(n), announcedMetadata(n.Meta)}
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

// liveNodes returns the names and addresses of all live nodes, this one included. (memberlist's own
// Members races with its updates.)
func (r *runner) liveNodes() map[string]string {
	r.liveMu.Lock()
	defer r.liveMu.Unlock()
	addrs := make(map[string]string, len(r.live))
	for name, n := range r.live {
		addrs[name] = n.addr
	}
	return addrs
}

// memberName returns the name of a node within memberlist. It includes the writer ID and so changes
// with each start, because memberlist rejects a known name on a new port for most of a minute.
func memberName(node string, writer uint64) string { return fmt.Sprintf("%s-%016x", node, writer) }

// nodeName extracts the node's name from a result of memberName.
func nodeName(name string) string {
	if i := len(name) - 17; i > 0 && name[i] == '-' {
		return name[:i]
	}
	return name
}

// resolve looks up the addresses of a host:port. If that takes longer than timeout, it goes on in
// the background, and a later call gets the result.
func (g *Gossip) resolve(ctx context.Context, hostport string, timeout time.Duration) ([]netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(hostport)
	if err != nil {
		return nil, err
	}
	n, err := net.DefaultResolver.LookupPort(ctx, "udp", port)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ips, err := g.names.Lookup(ctx, cmp.Or(host, "0.0.0.0")) // the host is empty in an address such as ":7946"
	as := make([]netip.AddrPort, len(ips))
	for i, ip := range ips {
		as[i] = netip.AddrPortFrom(ip.Unmap(), uint16(n))
	}
	return as, err
}
