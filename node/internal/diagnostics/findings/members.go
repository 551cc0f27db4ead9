package findings

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/lifecycle"
)

const (
	correctKeys = "correct gossip.keys, then run openclaw-edge reload"

	maxLag  = 5 * time.Second
	maxSkew = 500 * time.Millisecond
	// settling covers a few rounds of gossip, an election, and the moment in which a node that has
	// just started catches up.
	settling = 3 * time.Second
)

func (d *diagnosis) checkMembers() {
	if d.Majority {
		d.checkMissing()
	} else if len(d.Members) > 1 || d.WaitsFor == lifecycle.Majority {
		f := d.noMajority()
		if d.WaitsFor != lifecycle.Majority { // nothing has stopped yet, and a join or a change of voters can cost the majority for a moment
			f.after = settling
		}
		d.add(f)
	}
	d.addFor(d.where(func(m *Member) bool { return m.Stopped }), finding{
		id: "member_stopped", severity: info, alert: "OpenClawMemberStopped",
		problem: "stopped: %s", action: "if this is not a restart, start the node, replace it, or lower gossip.voters",
	})
	d.found = append(d.found, d.checkLinks(NoUDP)...)
	d.addFor(d.where(func(m *Member) bool { return m.isAlive() && m.LagMS > float64(maxLag.Milliseconds()) }), finding{
		id: "replication_lag", severity: warning, alert: "OpenClawLinkFailing", after: settling,
		problem: "replication to %s is lagging", action: "check for packet loss, a saturated link, or a peer that is short of CPU",
	})
	if len(d.Members) == 1 && len(d.Join) > 0 && d.WantedVoters != 1 && d.WaitsFor == lifecycle.Nothing {
		d.add(finding{
			id: "only_member", severity: warning, alert: "OpenClawClusterSplit", nodes: []string{d.Node}, isLogged: true,
			problem: "this node is the only member, although it is configured to join " + list(d.Join),
			action: "if a cluster already exists, this node has formed a second cluster and admits the full limits on its own; " + d.checkAddresses(nil) +
				"check that its gossip key and cluster name match those of the other nodes, and open the gossip port for UDP and TCP",
		})
	}
	d.checkClocks()
	d.checkReleases()
	d.checkMemoryDiffers()
	d.checkRevisions()
}

// checkMissing reports the members that no node of this majority reaches. Those that never vote may
// come and go.
func (d *diagnosis) checkMissing() {
	isMissing := func(m *Member) bool { return !m.isAlive() && !m.Linked && !m.Stopped && !m.NeverVotes }
	hasOtherKey := func(m *Member) bool { return slices.Contains(d.OtherKey, m.Node) }
	d.addFor(d.where(func(m *Member) bool { return isMissing(m) && hasOtherKey(m) }), finding{
		id: "other_key", severity: warning, alert: "OpenClawMembersMissing", problem: "the gossip key of %s differs", action: correctKeys,
	})
	missing := d.where(func(m *Member) bool { return isMissing(m) && !hasOtherKey(m) })
	d.addFor(missing, finding{
		id: "members_missing", severity: warning, alert: "OpenClawMembersMissing", problem: "unreachable: %s", action: d.recoverMissing(missing),
	})
}

// checkClocks compares this node's clock with the median of the reachable members.
func (d *diagnosis) checkClocks() {
	alive := d.where((*Member).isAlive)
	var skews []float64
	for i := range d.Members {
		if d.Members[i].isAlive() {
			skews = append(skews, d.Members[i].ClockSkewMS)
		}
	}
	if len(skews) < 2 {
		return
	}
	slices.Sort(skews)
	f := finding{id: "clock_skew", severity: warning, alert: "OpenClawClockSkew", after: settling, action: "check time synchronization (NTP)"}
	span := func(ms float64) time.Duration {
		return (time.Duration(math.Abs(ms)) * time.Millisecond).Round(100 * time.Millisecond)
	}
	apart, off := span(skews[1]-skews[0]), span(skews[len(skews)/2])
	switch {
	case len(skews) == 2 && apart > maxSkew: // nobody can tell which one is right
		f.nodes, f.problem = alive, fmt.Sprintf("the clocks of %s and %s are %v apart", alive[0], alive[1], apart)
		d.add(f)
	case len(skews) > 2 && off > maxSkew:
		f.nodes, f.problem = []string{d.Node}, fmt.Sprintf("this machine's clock is off by %v", off)
		d.add(f)
	}
}

func (d *diagnosis) checkReleases() {
	newest := 0
	for i := range d.Members {
		newest = max(newest, d.Members[i].Version)
	}
	d.addFor(d.where(func(m *Member) bool { return m.isAlive() && m.Version < newest }), finding{
		id: "older_release", severity: info, after: settling,
		problem: "older release on %s", action: "upgrade these nodes before you use settings that their release does not support",
	})
}

// checkTooOld names the nodes that are turned away. A node that waits for them says so in not_ready.
func (d *diagnosis) checkTooOld() {
	if len(d.TooOld) == 0 || d.WaitsFor == lifecycle.Admission {
		return
	}
	f := finding{id: "release_too_old", severity: warning, isLogged: true}
	f.problem, f.action = gossip.DescribeOutdated(d.TooOld)
	for _, o := range d.TooOld {
		f.nodes = append(f.nodes, o.Node)
	}
	d.add(f)
}

func (s *State) isTooOld(node string) bool {
	return slices.ContainsFunc(s.TooOld, func(o gossip.Outdated) bool { return o.Node == node })
}
