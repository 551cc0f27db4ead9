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
	m := hello{Regions: h.faults.names, Nodes: h.machines, Links: h.faults.pairs(), Loads: loads, Flood: h.load.flood.PerSecond}
	for _, d := range withoutPlans(h.w.Limits()) {
		m.Limits = append(m.Limits, describe(&d))
	}
	return m
}

func (h *hub) state(s *sight) *state {
	st := &state{Seq: h.seq, At: s.at.Seconds(), Why: why(s), Slow: h.faults.slow, Flood: h.load.flooding, Load: h.load.times, Offered: h.load.perSecond()}
	if h.traffic != nil {
		st.Offered = h.traffic.perSecond(h.load)
	}
	for _, r := range s.regions {
		word, tone := r.word()
		st.Regions = append(st.Regions, regionState{r.name, r.cut.how, word, tone, h.isUnscraped(r.name)})
	}
	for _, n := range s.nodes {
		st.Nodes = append(st.Nodes, h.node(n))
	}
	for _, p := range h.faults.pairs() {
		there, back := h.faults.told[p], h.faults.told[pair{p.To, p.From}]
		st.Links = append(st.Links, linkState{
			pair: p, Mode: h.faults.links[p].how, There: there.cut, Back: back.cut, Slow: there.slow,
			Delay: milliseconds(h.faults.delay(p.From, p.To)), Lag: max(s.lag(p.From, p.To), s.lag(p.To, p.From)),
		})
	}
	st.Buckets = h.buckets
	st.Limits = h.limits(s)
	st.KV, st.Redis = h.storeStates(s)
	st.Status = status(st)
	return st
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// What a region says on the map when it is bad.
const (
	wordDown     = "down"
	wordMinority = "no majority"
)

// word is a region's state in one or two.
func (r *regionSight) word() (word, tone string) {
	reachable, members, ok := r.hears()
	switch {
	case len(r.up()) == 0:
		return wordDown, bad
	case !ok:
		return "starting", note
	case r.stopped(crdt.Quorum):
		return wordMinority, bad
	case reachable < members:
		return fmt.Sprintf("reaches %d of %d", reachable, members), note
	case len(r.up()) < len(r.nodes):
		return "node down", note
	}
	return "connected", good
}

func (h *hub) node(n *nodeSight) nodeState {
	st := nodeState{Name: n.Name, Word: "ready", Snapshot: -1, Reason: n.Reason,
		Reachable: n.Cluster.ReachableMembers, Members: n.Cluster.ExpectedMembers, Speed: n.Cluster.Policies[crdt.Quorum.String()].Speed}
	if at := n.Cluster.Store.LastSnapshot; at != nil {
		st.Snapshot = max(0, time.Since(*at).Seconds())
	}
	_, starting := h.starting[n.Name]
	switch {
	case starting || n.Up && !n.joined():
		st.Word = "starting"
	case !n.Up:
		st.Word = "down"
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
		var l limitState
		total, before := h.w.Observed.Tallies[d.Name].Sum, minute[d.Name]
		if h.traffic != nil {
			total, l.Remark = h.traffic.tally(d.Name)
		} else {
			overdraft := round(h.w.Observed.Tallies[d.Name].Overdraft, 10)
			l.Overdraft = &overdraft
		}
		l.Admitted, l.Ideal = total.Admitted, total.Ideal
		l.Offered, l.Backup = total.Offered, total.Backup
		l.MinuteTaken, l.MinuteIdeal = total.Admitted-before.Admitted, total.Ideal-before.Ideal
		for _, r := range s.regions {
			l.Rates = append(l.Rates, h.shown(s, r, &d))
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

// storeStates is how KV and Redis do, as the nodes show it: what is switched on alone proves nothing.
func (h *hub) storeStates(s *sight) (kv, redis storeState) {
	falling, up, pending, oldest := len(s.falling()), 0, 0, -1.0
	for _, n := range s.nodes {
		if !n.Up {
			continue
		}
		up++
		pending += n.Cluster.Store.PendingSegments
		if at := n.Cluster.Store.LastSnapshot; at != nil {
			oldest = max(oldest, time.Since(*at).Seconds())
		}
	}
	kv = storeState{Fault: h.stores["kv"], Word: "healthy", Tone: good}
	redis = storeState{Fault: h.stores["redis"], Word: "standing by", Tone: good, Active: falling > 0}
	if oldest >= 0 {
		kv.Detail = fmt.Sprintf("latest snapshots are at most %.0f s old", oldest)
	}
	if kv.Fault != "" {
		kv.Word, kv.Tone = "fault injected: "+kv.Fault, note
	}
	switch {
	case falling > 0 && kv.Fault != "":
		kv.Word, kv.Tone = fmt.Sprintf("failing (%s) for %d of %d nodes", kv.Fault, falling, up), bad
	case falling > 0:
		kv.Word, kv.Tone = fmt.Sprintf("recovering: %d of %d nodes still use the fallback", falling, up), note
	}
	if falling > 0 {
		redis.Word, redis.Tone = "fallback active", note
	}
	if redis.Fault != "" {
		redis.Word, redis.Tone = "fault injected: "+redis.Fault, note
		if falling > 0 {
			redis.Word, redis.Tone = "also failing: "+redis.Fault, bad
		}
	}
	if pending > 0 {
		redis.Detail = fmt.Sprintf("%d segments are waiting to be copied to KV", pending)
	}
	return kv, redis
}

// status is the one line on top.
func status(st *state) line {
	var lost, down []string
	for _, r := range st.Regions {
		switch r.Word {
		case wordMinority:
			lost = append(lost, r.Name)
		case wordDown:
			down = append(down, r.Name)
		}
	}
	switch {
	case len(lost) > 0:
		return line{bad, "no majority in " + enumerate(lost)}
	case len(down) > 0:
		return line{bad, "all nodes are down in " + enumerate(down)}
	case st.Redis.Active:
		return line{note, "KV is failing: snapshots go to Redis"}
	}
	for _, r := range st.Regions {
		if r.Tone != good {
			return line{note, r.Name + ": " + r.Word}
		}
	}
	for _, n := range st.Nodes {
		if n.Word != "ready" {
			return line{note, n.Name + ": " + n.Word}
		}
	}
	return line{good, fmt.Sprintf("all %d nodes reach each other", len(st.Nodes))}
}
