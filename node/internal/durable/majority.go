package durable

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

const (
	// peerTimeout is how long a peer has to confirm an entry, and majorityTimeout replaces it if the
	// write fails without a majority. A peer that times out receives the rest through gossip.
	peerTimeout     = time.Second
	majorityTimeout = 2 * time.Second

	// stragglerGrace is added to the time that the remaining peers should need once a majority has
	// responded. It covers a busy machine or one lost packet, so that a caller who turns to another
	// node of a healthy cluster finds the write there.
	stragglerGrace = 200 * time.Millisecond
)

type withoutMajorityKey struct{}

// WithoutMajority returns a context whose writes succeed even if no majority confirms them.
func WithoutMajority(ctx context.Context) context.Context {
	return context.WithValue(ctx, withoutMajorityKey{}, true)
}

// NeedsMajority reports whether ctx is not from WithoutMajority.
func NeedsMajority(ctx context.Context) bool { return ctx.Value(withoutMajorityKey{}) == nil }

// tally records which nodes have responded to a write or a question.
type tally struct {
	view      *gossip.View
	authority *refill.Authority
	isAlone   bool     // this node has founded a cluster of several voters, and none has joined yet
	nodes     []string // includes this node
}

// count returns how many of the selected members have responded, and how many there are.
func (t *tally) count(selected func(gossip.Member) bool) (responded, all int) {
	for _, m := range t.view.Members {
		if !selected(m) {
			continue
		}
		all++
		if slices.Contains(t.nodes, m.Node) {
			responded++
		}
	}
	return responded, all
}

// isMajority reports whether most voters have responded. A new member gets its vote only some time
// after it has joined, so a sole voter needs one of those members too.
func (t *tally) isMajority() bool {
	if len(t.view.Members) == 0 { // gossip is not running
		return true
	}
	votes, voters := t.count(func(m gossip.Member) bool { return t.authority.HasVote(m.Node) })
	copies, members := t.count(func(m gossip.Member) bool { return !m.NonVoter && !t.authority.IsReplaced(m.Node) })
	if voters == 0 { // this node has yet to learn who votes
		votes, voters = copies, members
	}
	return !t.isAlone && votes > voters/2 && copies >= min(2, members)
}

// isEveryone reports whether all members that may vote have responded.
func (t *tally) isEveryone() bool {
	responded, all := t.count(func(m gossip.Member) bool { return !m.NonVoter })
	return responded == all
}

func (t *tally) errNoMajority() error {
	return &api.Refusal{Status: http.StatusServiceUnavailable, Again: true, Detail: fmt.Sprintf(
		"the change is in effect on %s, but no majority of the voters has confirmed it, so it can be lost; repeat the request until it succeeds, on any node",
		strings.Join(slices.Sorted(slices.Values(t.nodes)), ", "))}
}

// gather calls each reachable peer concurrently. It returns when all calls have ended, or when a
// majority has succeeded and the others are overdue. If isHasty is set, a majority is enough. Calls
// that are still running continue, so call must have a timeout.
func (c *Committer) gather(call func(gossip.Member) bool, isHasty bool) *tally {
	v, a := c.cfg.View(), c.cfg.Refill.State.Load()
	t := &tally{view: v, authority: a, nodes: []string{v.Self}}
	t.isAlone = v.Founded && len(v.Known) == 1 && c.cfg.Refill.Voters.Load() > 1
	began := time.Now()
	responses := make(chan string, len(v.Members)) // the name of a peer, or "" for a failure
	var pending int
	var slowest time.Duration
	for _, m := range v.Members {
		isHeard := v.At.Sub(m.HeardAt) < c.cfg.Refill.Lease && !a.HasEnded(m.Node)
		if m.Node == v.Self || !isHeard && !a.HasLinkTo(m.Node) {
			continue
		}
		pending++
		slowest = max(slowest, m.RTT)
		go func() {
			if call(m) {
				responses <- m.Node
			} else {
				responses <- ""
			}
		}()
	}
	var overdue <-chan time.Time
	for ; pending > 0; pending-- {
		if overdue == nil && t.isMajority() {
			if isHasty {
				return t
			}
			overdue = time.After(max(time.Since(began), 2*slowest) + stragglerGrace)
		}
		select {
		case node := <-responses:
			if node != "" {
				t.nodes = append(t.nodes, node)
			}
		case <-overdue:
			return t
		}
	}
	return t
}

// send reports whether a peer has confirmed all entries. It continues if ctx ends, because the
// write is in effect anyway.
func (c *Committer) send(ctx context.Context, to gossip.Member, entries [][]byte) bool {
	timeout := peerTimeout
	if NeedsMajority(ctx) {
		timeout = majorityTimeout
	}
	for _, entry := range entries {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		err := c.cfg.Send(ctx, to, entry)
		cancel()
		if err != nil {
			c.cfg.Logger.Debug("a peer did not confirm a write", "peer", to.Node, "err", err)
			return false
		}
	}
	return true
}

// Ping reports whether a peer would confirm a write now. It changes nothing.
func (c *Committer) Ping(ctx context.Context, to gossip.Member) bool {
	return c.send(ctx, to, c.encode([]Batch{c.cfg.Empty}))
}

// HasMajority reports whether a majority would confirm a write now. It changes nothing.
func (c *Committer) HasMajority(ctx context.Context) bool {
	return c.gather(func(m gossip.Member) bool { return c.Ping(ctx, m) }, true).isMajority()
}

// Ask calls the function ask for each reachable peer, waits as Commit does, and reports whether it
// has succeeded for a majority, which includes this node. ask must have a timeout.
func (c *Committer) Ask(ask func(gossip.Member) bool) bool { return c.gather(ask, false).isMajority() }
