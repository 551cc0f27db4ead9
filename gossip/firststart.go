package gossip

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// awaitVoters contacts the seeds until tooFewMet has no objection, and reports whether it had one.
func (j *joiner) awaitVoters(ctx context.Context) (waited bool) {
	defer j.notJoining.Store(nil)
	warnAt, warned := time.Now().Add(j.g.cfg.FoundAfter), ""
	for ctx.Err() == nil {
		j.logOutdated()
		voters := j.countVoters(j.view())
		j.pingAll(ctx, slices.Concat(voters.pending, voters.silent))
		why := j.tooFewMet(voters)
		if why == "" {
			break
		}
		waited = true
		j.notJoining.Store(&why)
		if why != warned && time.Now().After(warnAt) {
			warned = why
			j.g.cfg.Logger.Warn(why)
		}
		select {
		case <-time.After(joinRetry):
			j.contact(ctx, j.toContact())
		case <-ctx.Done():
		}
	}
	return waited
}

// candidate is another node that may vote, and that memberlist considers alive. TCP is enough for
// that, but members also need UDP.
type candidate struct {
	name string // memberlist's
	addr string
}

// key identifies the candidate across its restarts.
func (c candidate) key() string { return nodeName(c.name) + " at " + c.addr }

type pingResult uint8

const (
	pingPending pingResult = iota
	pingUnanswered
	pingAnswered // final, so that a lost packet does not restart the search for a cluster
)

// pingResults holds the best result of the pings to each candidate.
type pingResults struct {
	ended chan struct{} // holds a value after a ping has ended

	mu    sync.Mutex // guards byKey
	byKey map[string]pingResult
}

func newPingResults() *pingResults {
	return &pingResults{ended: make(chan struct{}, 1), byKey: map[string]pingResult{}}
}

func (p *pingResults) of(c candidate) pingResult {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.byKey[c.key()]
}

func (p *pingResults) record(c candidate, isAnswered bool) {
	result := pingUnanswered
	if isAnswered {
		result = pingAnswered
	}
	p.mu.Lock()
	p.byKey[c.key()] = max(p.byKey[c.key()], result)
	p.mu.Unlock()
	select {
	case p.ended <- struct{}{}:
	default:
	}
}

// voterCount says which voters a node without a cluster has met. A voter has been met once it has
// answered a ping, which proves that UDP works in both directions.
type voterCount struct {
	wanted  int         // Config.Voters; 0: the node need not meet anybody
	met     []string    // node names, including this node's
	pending []candidate // their first ping has not ended
	silent  []candidate // they have answered no ping
}

// isMajority reports whether the voters that have met, and others, are enough to start a cluster.
// New nodes then cannot start two.
func (c voterCount) isMajority(others []candidate) bool {
	names := slices.Clone(c.met)
	for _, o := range others {
		names = append(names, nodeName(o.name))
	}
	slices.Sort(names)
	return c.wanted == 0 || 2*len(slices.Compact(names)) > c.wanted
}

// countVoters returns the zero value if the node knows a voter of a cluster. Members that never
// vote are neither counted nor a cluster to join.
func (j *joiner) countVoters(v *View) voterCount {
	cfg := &j.g.cfg
	if cfg.Voters == nil || cfg.Voters() == 0 || slices.ContainsFunc(v.Known, func(m Member) bool { return !m.NonVoter }) {
		return voterCount{}
	}
	count := voterCount{wanted: cfg.Voters(), met: []string{cfg.Node}}
	for name, addr := range j.liveNodes() {
		c := candidate{name, addr}
		switch {
		case addr == j.addr(): // what this node sends there comes back to it
			j.sharesAddress = j.sharesAddress || nodeName(name) != cfg.Node
		case !mayVote(name) || nodeName(name) == cfg.Node:
		case j.pings.of(c) == pingAnswered:
			count.met = append(count.met, nodeName(name))
		case j.pings.of(c) == pingUnanswered:
			count.silent = append(count.silent, c)
		default:
			count.pending = append(count.pending, c)
		}
	}
	slices.Sort(count.met)
	count.met = slices.Compact(count.met)
	return count
}

// pingAll pings in the background, so that the answers arrive while findCluster waits for its
// second look at the seeds.
func (j *joiner) pingAll(ctx context.Context, candidates []candidate) {
	for _, c := range candidates {
		j.wg.Go(func() {
			a, err := netip.ParseAddrPort(c.addr)
			j.pings.record(c, err == nil && j.ping(ctx, c.name, a))
		})
	}
}

// awaitPing waits for a ping to end if too few voters have answered so far, and reports whether
// that was so.
func (j *joiner) awaitPing(ctx context.Context, v *View) (waited bool) {
	if j.countVoters(v).isMajority(nil) {
		return false
	}
	select {
	case <-j.pings.ended:
	case <-time.After(joinRetry):
	case <-ctx.Done():
	}
	return true
}

// lowerNameAnswers is like lowerNameLive, but ignores nodes that have answered no ping, as they may
// be unable to start the cluster.
func (j *joiner) lowerNameAnswers() bool {
	for name, addr := range j.liveNodes() {
		if nodeName(name) < j.g.cfg.Node && j.pings.of(candidate{name, addr}) != pingUnanswered {
			return true
		}
	}
	return false
}

// tooFewMet says why the node cannot start a cluster even if all pending pings are answered, or
// returns "".
func (j *joiner) tooFewMet(c voterCount) string {
	if c.isMajority(c.pending) {
		return ""
	}
	if j.sharesAddress {
		return fmt.Sprintf("another node advertises this node's address %s, so they cannot reach each other; "+
			"set --advertise on each node to an address at which the others reach it", j.addr())
	}
	action := "start the others, and check that gossip.join and the gossip key match, or lower gossip.voters"
	if len(c.silent) > 0 {
		var silent []string
		for _, s := range c.silent {
			silent = append(silent, s.key())
		}
		slices.Sort(silent)
		action = fmt.Sprintf("UDP is blocked between this node at %s and %s, although TCP works; "+
			"open the gossip port for UDP in both directions, or correct --advertise if one of these addresses is wrong",
			j.addr(), strings.Join(slices.Compact(silent), ", "))
	}
	return fmt.Sprintf("this node has no data, and only %d of the %d voters in gossip.voters have met (%s); a new cluster needs %d: %s",
		len(c.met), c.wanted, strings.Join(c.met, ", "), c.wanted/2+1, action)
}

// mayVote reports whether the node with this memberlist name runs without gossip.vote: false.
func mayVote(name string) bool {
	node := nodeName(name)
	writer, err := strconv.ParseUint(name[min(len(node)+1, len(name)):], 16, 64)
	return err == nil && writer != NonVoterWriter(node, uint32(writer))
}
