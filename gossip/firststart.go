package gossip

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// awaitVoters contacts the seeds until tooFewMet has no objection, and reports whether it had one.
func (j *joiner) awaitVoters(ctx context.Context) (waited bool) {
	defer j.notJoining.Store(nil)
	warnAt, warned := time.Now().Add(j.g.cfg.FoundAfter), ""
	for ctx.Err() == nil {
		why := j.tooFewMet(j.view())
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

// tooFewMet says why a node that knows no voter must not start a cluster yet, or returns "". With Config.Voters, more than half of that number
// must have met, so that new nodes cannot start two clusters. Members that never vote are neither counted nor a cluster to join.
func (j *joiner) tooFewMet(v *View) string {
	cfg := &j.g.cfg
	if cfg.Voters == nil || slices.ContainsFunc(v.Known, func(m Member) bool { return !m.NonVoter }) {
		return ""
	}
	met := []string{cfg.Node}
	for name, addr := range j.liveNodes() {
		switch {
		case addr == j.addr(): // what this node sends there comes back to it
			j.sharesAddress = j.sharesAddress || nodeName(name) != cfg.Node
		case mayVote(name):
			met = append(met, nodeName(name))
		}
	}
	slices.Sort(met)
	met = slices.Compact(met)
	wanted := cfg.Voters()
	if wanted == 0 || 2*len(met) > wanted {
		return ""
	}
	if j.sharesAddress {
		return fmt.Sprintf("another node advertises this node's address %s, so they cannot reach each other; "+
			"set --advertise on each node to an address at which the others reach it", j.addr())
	}
	return fmt.Sprintf("this node has no data, and only %d of the %d voters in gossip.voters have met (%s); a new cluster needs %d: "+
		"start the others, and check that gossip.join and the gossip key match, or lower gossip.voters", len(met), wanted, strings.Join(met, ", "), wanted/2+1)
}

// mayVote reports whether the node with this memberlist name runs without gossip.vote: false.
func mayVote(name string) bool {
	node := nodeName(name)
	writer, err := strconv.ParseUint(name[min(len(node)+1, len(name)):], 16, 64)
	return err == nil && writer != NonVoterWriter(node, uint32(writer))
}
