package gossip

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"
)

// A node that has founded a cluster cannot prove that no other cluster exists. It can only make
// sure that it would have discovered one: either most of its seeds have answered, or it has no
// seeds, and any node that lists it as a seed has had time to probe it.

const (
	probeEvery   = 400 * time.Millisecond  // interval between probes of a seed address at which no node is known
	probedBy     = 1600 * time.Millisecond // time after a node's start by which a running peer has probed it several times
	resolveEvery = time.Second             // interval between DNS lookups while a seed is missing
)

// search holds what this node knows about its seeds, which are the entries of its join list.
type search struct {
	joining sync.Map // set of the addresses that a probe is currently joining

	mu         sync.Mutex                   // guards the rest
	began      time.Time                    // zero: the seeds have not been resolved yet
	seeds      []seed                       // never changed in place
	answeredAt map[netip.AddrPort]time.Time // when a join of a seed's address last succeeded
	isSelf     map[netip.AddrPort]bool      // whether an address leads to this node; only identified addresses have an entry
	strangerAt time.Time                    // when a node that is not in the roster last sent a frame
}

// seed is an entry of the join list.
type seed struct {
	name  string
	addrs []netip.AddrPort // empty if the name does not resolve
}

func (s *search) noteStranger() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.strangerAt = time.Now()
}

func (s *search) noteAnswer(a netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.answeredAt == nil {
		s.answeredAt = map[netip.AddrPort]time.Time{}
	}
	s.answeredAt[a] = time.Now()
}

// Seeds returns the join list: Config.Seeds, or what SetSeeds has replaced it with. The caller must
// not change it.
func (g *Gossip) Seeds() []string { return *g.seeds.Load() }

// SetSeeds replaces the join list. The node contacts the new entries, and no longer waits for those
// that are gone.
func (g *Gossip) SetSeeds(seeds []string) {
	g.seeds.Store(new(slices.Clone(seeds)))
	select {
	case g.seedsChanged <- struct{}{}:
	default:
	}
}

// setSeeds records the latest addresses of the seeds. It forgets the answers that arrived before
// the given time, and those from addresses that are no longer listed.
func (s *search) setSeeds(seeds []seed, since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seeds = seeds
	if s.began.IsZero() {
		s.began, s.isSelf = time.Now(), map[netip.AddrPort]bool{}
	}
	unlisted := func(a netip.AddrPort) bool {
		return !slices.ContainsFunc(seeds, func(e seed) bool { return slices.Contains(e.addrs, a) })
	}
	maps.DeleteFunc(s.isSelf, func(a netip.AddrPort, _ bool) bool { return unlisted(a) })
	maps.DeleteFunc(s.answeredAt, func(a netip.AddrPort, at time.Time) bool { return unlisted(a) || at.Before(since) })
}

// probe pings the seeds at which no node is known, and joins those that answer, until ctx ends. A
// seed that has lost its disk and has no join list learns of its cluster only in this way.
func (j *joiner) probe(ctx context.Context) {
	var seeds []seed
	var resolvedAt, leftAt time.Time
	var lastLeft uint64
	for ticker := time.Tick(probeEvery); ; {
		missing := len(j.unanswered(seeds)) > 0 || slices.ContainsFunc(seeds, func(e seed) bool { return len(e.addrs) == 0 })
		if age := time.Since(resolvedAt); age > seedsEvery || missing && age > resolveEvery {
			seeds, resolvedAt = j.g.resolveSeeds(ctx, j.g.Seeds()), time.Now()
		}
		for _, m := range j.g.View().Known {
			if m.State != Joined && m.Counter > lastLeft {
				lastLeft, leftAt = m.Counter, time.Now()
			}
		}
		since := time.Now().Add(-2 * seedsEvery)
		if stopped := leftAt.Add(probedBy / 2); stopped.After(since) { // an earlier answer may have come from the node that has since left
			since = stopped
		}
		j.search.setSeeds(seeds, since)
		tick := ticker
		if len(seeds) == 0 {
			tick = nil
		}
		for _, a := range j.unanswered(seeds) {
			j.wg.Go(func() { j.probeAddress(ctx, a) })
		}
		select {
		case <-tick:
		case <-j.g.seedsChanged:
			resolvedAt = time.Time{}
		case <-ctx.Done():
			return
		}
	}
}

func (g *Gossip) resolveSeeds(ctx context.Context, names []string) []seed {
	seeds := make([]seed, len(names))
	var lookups sync.WaitGroup
	for i, name := range names {
		lookups.Go(func() {
			addrs, _ := g.resolve(ctx, name, resolveTimeout) // the error is ignored, because the Searching method reports a seed without addresses
			seeds[i] = seed{name, addrs}
		})
	}
	lookups.Wait()
	return seeds
}

// probeAddress joins the node at an address, and finds out whether that node is this one. Comparing
// addresses is not enough, because a node may advertise another address than the one in the join list.
func (j *joiner) probeAddress(ctx context.Context, a netip.AddrPort) {
	s := &j.search
	s.mu.Lock()
	_, joined := s.answeredAt[a]
	s.mu.Unlock()
	if !joined {
		if !j.ping(ctx, "", a) {
			return
		}
		if _, busy := s.joining.LoadOrStore(a, true); busy { // one join per address, so that a seed that drops TCP cannot use up all join slots
			return
		}
		j.join(ctx, a.String())
		s.joining.Delete(a)
	}
	if replyOf, _ := j.replies(); replyOf(a) != noReply {
		return
	}
	self := j.ping(ctx, memberName(j.g.cfg.Node, j.g.cfg.Writer), a)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isSelf[a] = self || s.isSelf[a]
}

// ping reports whether a node with this memberlist name answers at a. An empty name matches any
// node. It returns false as soon as ctx ends.
func (r *runner) ping(ctx context.Context, name string, a netip.AddrPort) bool {
	answered := make(chan bool, 1)
	go func() {
		_, err := r.ml.Load().list.Ping(name, net.UDPAddrFromAddrPort(a))
		answered <- err == nil
	}()
	select {
	case ok := <-answered:
		return ok
	case <-ctx.Done():
		return false
	}
}

// reply says who has answered at an address in the join list.
type reply uint8

const (
	noReply reply = iota
	fromSelf
	fromPeer
)

// replies returns a function that looks up who has answered at an address, and the number of other
// live nodes.
func (r *runner) replies() (of func(netip.AddrPort) reply, peers int) {
	live, s := r.liveNodes(), &r.search
	delete(live, memberName(r.g.cfg.Node, r.g.cfg.Writer))
	for _, m := range r.g.View().Known {
		if m.State != Joined { // memberlist may still consider this node alive
			delete(live, memberName(m.Node, m.Writer))
		}
	}
	addrs := slices.Collect(maps.Values(live))
	return func(a netip.AddrPort) reply {
		s.mu.Lock()
		defer s.mu.Unlock()
		self, identified := s.isSelf[a]
		_, joined := s.answeredAt[a]
		switch {
		case self || r.isOurs(a.String()):
			return fromSelf
		case slices.Contains(addrs, a.String()):
			delete(s.answeredAt, a) // probe the address again as soon as that node is gone
			return fromPeer
		case joined && identified:
			return fromPeer
		}
		return noReply
	}, len(live)
}

func (r *runner) unanswered(seeds []seed) (addrs []netip.AddrPort) {
	replyOf, _ := r.replies()
	for _, e := range seeds {
		for _, a := range e.addrs {
			if replyOf(a) == noReply && !slices.Contains(addrs, a) {
				addrs = append(addrs, a)
			}
		}
	}
	return addrs
}

// Searching returns the reason why a cluster may exist that this node has not discovered, or "" if
// it would have discovered one by now. In the latter case, every node that it has contacted is a
// member in the View.
func (g *Gossip) Searching() (why string) {
	const looking = "it is still looking for other nodes"
	if g.Addr() == "" {
		return looking
	}
	r := g.runner.Load()
	r.search.mu.Lock()
	began := r.search.began
	seeds := r.search.seeds
	strangerAt := r.search.strangerAt
	r.search.mu.Unlock()
	if began.IsZero() {
		return looking
	}
	replyOf, peers := r.replies()
	why, namesOthers := judgeSeeds(seeds, replyOf, peers)
	switch {
	case why != "":
		return why
	case !namesOthers && time.Since(began) < probedBy:
		return looking
	case time.Since(strangerAt) < probedBy/2:
		return "a node that is not a member sends gossip to it; open the gossip port for TCP and UDP in both directions"
	}
	v := g.View()
	if v.AwaitsUpgrade {
		return v.PhaseNote
	}
	for name := range r.liveNodes() {
		isTooOld := slices.ContainsFunc(v.TooOld, func(o Outdated) bool { return o.Node == nodeName(name) })
		if !isTooOld && !slices.ContainsFunc(v.Known, func(m Member) bool {
			return m.Node == nodeName(name) && (m.State == Joined || memberName(m.Node, m.Writer) == name)
		}) {
			return nodeName(name) + " is still joining"
		}
	}
	return ""
}

// judgeSeeds returns an explanation if too few seeds have answered, or else "". More than half of
// all addresses must have answered, counting this node, and so must more than half of the addresses
// of each name that resolves to several. peers is the number of other live nodes. It caps the count
// of answers, because one node can have several addresses. namesOthers reports whether the seeds
// include anything but this node.
func judgeSeeds(seeds []seed, replyOf func(netip.AddrPort) reply, peers int) (why string, namesOthers bool) {
	others := map[netip.AddrPort]reply{}
	var silent []string
	for _, e := range seeds {
		if len(e.addrs) == 0 {
			return fmt.Sprintf("the join address %s does not resolve; correct gossip.join, or create the DNS record", e.name), true
		}
		addrs, answered := bestFamily(e.addrs, replyOf)
		if len(addrs) > 1 && 2*answered <= len(addrs) {
			return fmt.Sprintf("only %d of the %d nodes at the join address %s have answered; start them or repair the network",
				answered, len(addrs), e.name), true
		}
		for _, a := range addrs {
			if r := replyOf(a); r != fromSelf {
				others[a] = r
			}
		}
		if answered < len(addrs) {
			silent = append(silent, e.name)
		}
	}
	answered := 0
	for _, r := range others {
		if r == fromPeer {
			answered++
		}
	}
	if answered = 1 + min(answered, peers); 2*answered <= 1+len(others) {
		const most = 5
		return fmt.Sprintf("only %d of the %d nodes in the join list, counting this one, have answered (missing: %s); start them or repair the network, "+
			"or correct gossip.join", answered, 1+len(others), strings.Join(silent[:min(most, len(silent))], ", ")), true
	}
	return "", len(others) > 0
}

// bestFamily returns the IPv4 or the IPv6 addresses of a name, whichever have answered more. Each
// node of a dual-stack name has one of both.
func bestFamily(addrs []netip.AddrPort, replyOf func(netip.AddrPort) reply) (best []netip.AddrPort, answered int) {
	for _, is4 := range []bool{true, false} {
		family := slices.DeleteFunc(slices.Clone(addrs), func(a netip.AddrPort) bool { return a.Addr().Is4() != is4 })
		count := len(slices.DeleteFunc(slices.Clone(family), func(a netip.AddrPort) bool { return replyOf(a) == noReply }))
		if len(best) == 0 || count > answered {
			best, answered = family, count
		}
	}
	return best, answered
}
