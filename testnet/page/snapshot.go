package page

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/judge"
)

// look hands out what is to be seen now.
func (h *hub) look() {
	s := h.sight()
	h.watch.see(s, h.saw)
	h.measure(s)
	h.lookAtBuckets(s)
	h.seq++
	st := h.state(s)
	now := point{Seq: h.seq, At: st.At, sums: map[string]judge.Sum{}}
	for i, d := range s.limits {
		now.Rates = append(now.Rates, st.Limits[i].Rates)
		now.sums[d.Name] = judge.Sum{Admitted: st.Limits[i].Admitted, Ideal: st.Limits[i].Ideal}
	}
	h.points = added(h.points, now, maxPoints)
	f := &frame{points: h.points, log: h.log}
	var err error
	if f.hello, err = json.Marshal(h.hello()); err == nil {
		f.state, err = json.Marshal(st)
	}
	if err != nil { // a NaN, say: the next one may be better
		h.saw(fmt.Sprintf("the page could not be updated: %v", err), bad)
		return
	}
	h.publish(f)
}

func (h *hub) hello() hello {
	m := hello{Regions: h.faults.names, Nodes: h.machines, Links: h.faults.pairs(), Loads: loads, Flood: floodPerSecond}
	for _, d := range withoutPlans(h.w.Limits()) {
		l := describe(&d)
		for _, s := range h.traffic.onPlans(d.Name) {
			plan := describe(&s.limits[0])
			plan.Name = s.plan
			l.Plans = append(l.Plans, plan)
		}
		m.Limits = append(m.Limits, l)
	}
	return m
}

func (h *hub) state(s *sight) *state {
	st := &state{Seq: h.seq, At: s.at.Seconds(), Status: s.status(), Why: why(s), Slow: h.faults.slow, Flood: h.traffic.flooding, Load: h.traffic.times}
	st.Traffic = trafficState{h.rates.decisions("", ""), h.rates.perSecond(counter{kind: failed}), h.traffic.counters()[counter{kind: failed}], h.requests.counts()}
	for _, r := range s.regions {
		word, tone := r.word()
		st.Regions = append(st.Regions, regionState{r.name, h.faults.regions[r.name].how, word, tone, h.isUnscraped(r.name)})
	}
	for _, n := range s.nodes {
		st.Nodes = append(st.Nodes, h.node(n))
	}
	for _, p := range h.faults.pairs() {
		there, back := h.faults.told[p], h.faults.told[pair{p.To, p.From}]
		st.Links = append(st.Links, linkState{
			pair: p, Mode: h.faults.links[p].how, There: there.cut, Back: back.cut, Slow: there.slow, linkReport: s.link(p.From, p.To),
		})
	}
	st.Buckets = h.buckets
	st.Limits = h.limits(s)
	st.KV = storeState{s.health("primary"), h.stores["kv"]}
	st.Redis = storeState{s.health("fallback"), h.stores["redis"]}
	st.Snapshots, _ = s.snapshots()
	st.Backlog = s.backlog()
	return st
}

// word is a region's state in one or two.
func (r *regionSight) word() (word, tone string) {
	reachable, members, ok := r.hears()
	switch {
	case len(r.up()) == 0:
		return "down", bad
	case !ok:
		return "starting", note
	case r.stopped(crdt.Quorum):
		return "no majority", bad
	case len(r.up()) < len(r.nodes):
		return fmt.Sprintf("%d of %d down", len(r.nodes)-len(r.up()), len(r.nodes)), note
	case reachable < members:
		return fmt.Sprintf("reaches %d of %d", reachable, members), note
	}
	return "connected", good
}

func (h *hub) node(n *nodeSight) nodeState {
	st := nodeState{Name: n.Name, Word: "ready", Up: n.Up, Snapshot: -1, Reason: n.Reason, decisions: h.rates.decisions(n.Name, ""),
		Reachable: n.Cluster.ReachableMembers, Members: n.Cluster.ExpectedMembers, Speed: n.Cluster.Policies[crdt.Quorum.String()].Speed}
	if at := n.Cluster.Store.LastSnapshot; at != nil {
		st.Snapshot = max(0, time.Since(*at).Seconds())
	}
	for _, other := range h.machines {
		if h.rates.perSecond(counter{failedOver, n.Name, other.Name}) > 0 && !n.Ready {
			st.FailoverTo = append(st.FailoverTo, other.Name)
		}
	}
	switch {
	case n.Exiting:
		st.Word, st.Reason = "stopping", ""
	case !n.Up:
		st.Word, st.Reason = "down", n.Failure
	case !n.joined():
		st.Word = "starting"
	case n.Cluster.RefillPaused:
		st.Word = "paused"
	case !n.Ready:
		st.Word = "not ready"
	}
	return st
}

func (h *hub) limits(s *sight) (list []limitState) {
	minute := minuteBefore(s.at.Seconds(), h.points)
	for _, d := range s.limits {
		total, remark := h.traffic.total(d.Name)
		before := minute[d.Name]
		l := limitState{Decisions: h.rates.decisions("", d.Name), Plans: h.traffic.plans(d.Name), Excess: total.excess, Remark: remark}
		l.Admitted, l.Ideal = total.Admitted, total.Ideal
		l.Offered, l.Backup = total.Offered, total.Backup
		l.MinuteTaken, l.MinuteIdeal = total.Admitted-before.Admitted, total.Ideal-before.Ideal
		for _, r := range s.regions {
			l.Rates = append(l.Rates, h.shown(s, r, &d))
			l.DeniesAll = append(l.DeniesAll, len(r.up()) > 0 && r.effectOn(&d) == strictDenies)
		}
		list = append(list, l)
	}
	return list
}

// shown is a limit's figure for a region: what it refills, or what is left of a quota; nil: no node runs.
func (h *hub) shown(s *sight, r *regionSight, d *crdt.Definition) *float64 {
	if rate := refillRate(d); rate > 0 {
		v, ok := r.refill(d.Name)
		if !ok {
			return nil
		}
		v = round(v/rate, 10_000) * rate // a rate may be one token a day
		return &v
	}
	b := slices.IndexFunc(h.buckets, func(b bucketState) bool { return b.Limit == d.Name })
	for i, n := range s.nodes {
		if b >= 0 && n.Region == r.name && i < len(h.buckets[b].Levels) && h.buckets[b].Levels[i] != nil {
			return h.buckets[b].Levels[i]
		}
	}
	return nil
}

// round keeps so many parts of one: the page shows no more.
func round(x, parts float64) float64 { return math.Round(x*parts) / parts }
