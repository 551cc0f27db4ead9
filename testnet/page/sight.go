package page

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/local"
)

// sight is the cluster at one moment, as its nodes show themselves.
type sight struct {
	at      time.Duration
	lease   time.Duration
	limits  []crdt.Definition
	regions []*regionSight
	nodes   []*nodeSight // of all regions, in order

	definitions []crdt.Definition // the limits, and the entries of plans
}

type regionSight struct {
	name       string
	nodes      []*nodeSight
	fromBackup uint64        // takes that its backup buckets have served
	served     time.Duration // when that was last more than before; 0: never
}

type nodeSight struct {
	local.Machine
	local.State
}

// joined tells whether the node knows the cluster: before, what it shows says little.
func (n *nodeSight) joined() bool { return n.Up && n.Cluster.ExpectedMembers > 0 }

// sight asks every node.
func (h *hub) sight() *sight {
	s := &sight{at: h.w.Now(), definitions: h.w.Limits(), limits: withoutPlans(h.w.Limits()), lease: 3 * time.Second}
	for _, name := range h.faults.names {
		s.regions = append(s.regions, &regionSight{name: name})
	}
	for _, m := range h.machines {
		n := &nodeSight{m, h.w.State(m.Name)}
		if n.Cluster.LeaseMS > 0 {
			s.lease = time.Duration(n.Cluster.LeaseMS) * time.Millisecond
		}
		s.nodes = append(s.nodes, n)
		s.region(m.Region).nodes = append(s.region(m.Region).nodes, n)
	}
	h.watch.backups(s)
	return s
}

func (s *sight) region(name string) *regionSight {
	return s.regions[slices.IndexFunc(s.regions, func(r *regionSight) bool { return r.name == name })]
}

// up returns the nodes that run.
func (s *sight) up() []*nodeSight {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *nodeSight) bool { return !n.Up })
}

// names names nodes, and where it is all of a region, the region.
func (s *sight) names(nodes []*nodeSight) (names []string) {
	for _, r := range s.regions {
		var own []string
		for _, n := range r.nodes {
			if slices.Contains(nodes, n) {
				own = append(own, n.Name)
			}
		}
		if len(own) == len(r.nodes) {
			own = []string{r.name}
		}
		names = append(names, own...)
	}
	return names
}

func (s *sight) namesWhere(matches func(*nodeSight) bool) []string {
	return s.names(slices.DeleteFunc(slices.Clone(s.nodes), func(n *nodeSight) bool { return !matches(n) }))
}

// link returns what the running nodes of two regions report about each other.
func (s *sight) link(a, b string) (l linkReport) {
	var sum, count float64
	for _, way := range []pair{{a, b}, {b, a}} {
		for _, n := range s.region(way.From).up() {
			for _, m := range n.Cluster.Members {
				isRunning := slices.ContainsFunc(s.region(way.To).nodes, func(other *nodeSight) bool { return other.Name == m.Node && other.joined() })
				if !isRunning {
					continue
				}
				l.Lag = max(l.Lag, m.LagMS)
				l.Unreachable = l.Unreachable || m.State != "alive"
				if m.RTTMS > 0 {
					sum += m.RTTMS
					count++
				}
			}
		}
	}
	if count > 0 {
		l.RTT = new(round(sum/count, 1))
	}
	return l
}

// up is the nodes that run.
func (r *regionSight) up() (up []*nodeSight) {
	for _, n := range r.nodes {
		if n.Up {
			up = append(up, n)
		}
	}
	return up
}

// refill is the mean of what the region's nodes offer; not ok while none runs.
func (r *regionSight) refill(limit string) (perSecond float64, ok bool) {
	up := r.up()
	for _, n := range up {
		perSecond += n.Limits[limit].Refill / float64(len(up))
	}
	return perSecond, len(up) > 0
}

// hears is how many members its least connected node reaches, itself included, and how many
// there are; not ok while no node of it knows.
func (r *regionSight) hears() (reachable, members int, ok bool) {
	for _, n := range r.up() {
		if c := n.Cluster; n.joined() && (!ok || c.ReachableMembers < reachable) {
			reachable, members, ok = c.ReachableMembers, c.ExpectedMembers, true
		}
	}
	return reachable, members, ok
}

// stopped tells whether the region's clock of a policy stands still, though no daemon is paused.
func (r *regionSight) stopped(p crdt.Policy) bool {
	known := false
	for _, n := range r.up() {
		if !n.joined() || n.Cluster.RefillPaused {
			continue
		}
		known = true
		if n.Cluster.Policies[p.String()].Speed >= fallen {
			return false
		}
	}
	return known
}

// speed returns the share of a policy's limits that the region's nodes may hand out.
func (r *regionSight) speed(p crdt.Policy) (share float64) {
	for _, n := range r.up() {
		share = max(share, n.Cluster.Policies[p.String()].Speed)
	}
	return share
}

// deniesStrict reports whether no node of the region can decide strict limits.
func (r *regionSight) deniesStrict() bool {
	return !slices.ContainsFunc(r.nodes, func(n *nodeSight) bool { return n.joined() && n.Cluster.StrictUnavailable == "" })
}

// A refill rate below this share of the configured one has fallen, and from that share on it is back.
const (
	fallen    = 0.2
	recovered = 0.95
)
