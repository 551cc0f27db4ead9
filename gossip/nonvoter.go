package gossip

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/gossip/protocol"
)

// NonVoterWriter returns the writer ID for a node process that never votes. See
// [protocol.NonVoterWriter].
func NonVoterWriter(node string, random uint32) uint64 { return protocol.NonVoterWriter(node, random) }

// tooOld returns the comma-separated names of the running nodes that this node ignores because of
// their version. Only a non-voter ignores any.
func (r *runner) tooOld() string {
	r.liveMu.Lock()
	live := maps.Clone(r.live)
	r.liveMu.Unlock()
	var names []string
	r.step(func(n *protocol.Node, _ time.Time) {
		for name, l := range live {
			if n.Ignores(l.version) {
				names = append(names, nodeName(name))
			}
		}
	})
	slices.Sort(names)
	return strings.Join(slices.Compact(names), ", ")
}

// awaitUpgrade keeps a non-voter out of the roster while older nodes are running, as they would
// count it as a missing member.
func (j *joiner) awaitUpgrade(ctx context.Context) {
	defer j.notJoining.Store(nil)
	for said := ""; ctx.Err() == nil; {
		older := j.tooOld()
		if older == "" {
			return
		}
		if older != said {
			said = older
			why := "gossip.vote: false requires all nodes to be upgraded; this node joins after you upgrade " + older
			j.notJoining.Store(&why)
			j.g.cfg.Logger.Warn(why)
		}
		select {
		case <-time.After(rejoinEvery):
			j.contact(ctx, j.toContact())
		case <-ctx.Done():
		}
	}
}

// warnOfOlder logs the older nodes that have started since this non-voter joined.
func (j *joiner) warnOfOlder() {
	older := j.tooOld()
	if older != "" && older != j.warnedOf {
		j.g.cfg.Logger.Warn("gossip.vote: false requires all nodes to be upgraded; older nodes count this one as unreachable until you upgrade them", "older", older)
	}
	j.warnedOf = older
}
