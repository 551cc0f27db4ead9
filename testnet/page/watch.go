package page

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// watch notices what changed between two sights, and says it once. It belongs to the hub.
type watch struct {
	deaf  map[pair]bool          // region that does not reach a node, as it was said
	since map[pair]time.Duration // of those for which it is otherwise now
	low   map[pair]bool          // region and limit
	last  *sight                 // nil: nothing was seen yet
}

func newWatch() *watch {
	return &watch{deaf: map[pair]bool{}, since: map[pair]time.Duration{}, low: map[pair]bool{}}
}

// servedLately is for how long a backup bucket that served a take counts as serving.
const servedLately = 3 * time.Second

// see compares s with what was seen before and says what is new.
func (w *watch) see(s *sight, say func(text, tone string)) {
	if w.last == nil {
		w.last = s
	}
	w.nodes(s, say)
	for _, r := range s.regions {
		w.hearing(s, r, say)
		w.refill(s, r, say)
	}
	w.stores(s, say)
	w.last = s
}

// backups tells s when the backup buckets of each region last served a take.
func (w *watch) backups(s *sight) {
	for i, r := range s.regions {
		for _, n := range r.up() {
			for _, l := range n.Limits {
				r.fromBackup += l.Backup
			}
		}
		var before uint64
		if w.last != nil {
			before, r.served = w.last.regions[i].fromBackup, w.last.regions[i].served
		}
		if r.fromBackup > before {
			r.served = s.at
		}
	}
}

func (w *watch) nodes(s *sight, say func(text, tone string)) {
	for i, n := range s.nodes {
		was := w.last.nodes[i]
		switch {
		case n.Up && !was.Up:
			say(n.Name+" is running again", good)
		case n.Stopped && was.Up:
			say(n.Name+" has stopped", note)
		case !n.Up && was.Up:
			say(n.Name+" is down", bad)
		}
		switch {
		case n.Ready && !was.Ready:
			say(n.Name+" is ready for traffic", good)
		case n.Up && !n.Ready && was.Ready:
			say(fmt.Sprintf("%s is not ready: %s", n.Name, strings.ReplaceAll(string(n.Cluster.State), "_", " ")), bad)
		}
	}
}

// gather is how long a node that is lost or found is not spoken of: others follow, and make one line.
const gather = 700 * time.Millisecond

// hearing says which nodes a region lost or found, by region where it is all of one.
func (w *watch) hearing(s *sight, r *regionSight, say func(text, tone string)) {
	var changed []*nodeSight
	due := false
	for _, n := range s.nodes {
		key := pair{r.name, n.Name}
		deaf, known := r.unreachable(n.Name)
		if n.Region == r.name || !known || deaf == w.deaf[key] {
			delete(w.since, key)
			continue
		}
		if _, waits := w.since[key]; !waits {
			w.since[key] = s.at
		}
		changed = append(changed, n)
		due = due || s.at-w.since[key] >= gather
	}
	if !due {
		return
	}
	lost, found := map[string][]string{}, map[string][]string{}
	for _, n := range changed {
		key := pair{r.name, n.Name}
		delete(w.since, key)
		if w.deaf[key] = !w.deaf[key]; w.deaf[key] {
			lost[n.Region] = append(lost[n.Region], n.Name)
		} else {
			found[n.Region] = append(found[n.Region], n.Name)
		}
	}
	if names := s.collect(lost); names != "" {
		say(fmt.Sprintf("%s cannot reach %s", r.name, names), bad)
	}
	if names := s.collect(found); names != "" {
		say(fmt.Sprintf("%s reaches %s again", r.name, names), good)
	}
}

// unreachable tells whether every node of the region that knows a member finds it unreachable, and has not been told of its stop.
func (r *regionSight) unreachable(node string) (deaf, known bool) {
	deaf = true
	for _, n := range r.up() {
		for _, m := range n.Cluster.Members {
			if m.Node == node {
				known = true
				deaf = deaf && m.State != "alive" && !m.Stopped
			}
		}
	}
	return deaf && known, known
}

// collect names nodes, and where it is all of a region, the region.
func (s *sight) collect(byRegion map[string][]string) string {
	var names []string
	for _, r := range s.regions {
		if nodes := byRegion[r.name]; len(nodes) == len(r.nodes) {
			names = append(names, r.name)
		} else {
			names = append(names, nodes...)
		}
	}
	return enumerate(names)
}

// refill says which limits of a region have fallen, or are back.
func (w *watch) refill(s *sight, r *regionSight, say func(text, tone string)) {
	var fell, back []string
	for _, d := range s.limits {
		if refillRate(&d) == 0 {
			continue
		}
		rate, ok := r.refill(d.Name)
		key := pair{r.name, d.Name}
		switch share := rate / refillRate(&d); {
		case !ok || w.last == s:
		case share < fallen && !w.low[key]:
			w.low[key] = true
			fell = append(fell, d.Name)
		case share >= recovered && w.low[key]:
			w.low[key] = false
			back = append(back, d.Name)
		}
	}
	if len(fell) > 0 {
		say(fmt.Sprintf("refill in %s fell below 20 %%: %s", r.name, abridge(fell)), bad)
	}
	if len(back) > 0 {
		say(fmt.Sprintf("refill in %s recovered: %s", r.name, abridge(back)), good)
	}
}

// stores says when snapshots begin to go to Redis, and when they no longer do.
func (w *watch) stores(s *sight, say func(text, tone string)) {
	was, falls := w.last.falling(), s.falling()
	if len(falls) > 0 && len(was) == 0 {
		slices.Sort(falls)
		say("fallback started: snapshots go to Redis on "+strings.Join(falls, ", "), bad)
	} else if len(falls) == 0 && len(was) > 0 {
		isUnsaved := func(n *nodeSight) bool { return n.Up && n.Cluster.Store.WritesTo != "primary" }
		if slices.ContainsFunc(s.nodes, isUnsaved) {
			say("Redis is failing too: snapshots reach no shared store", bad)
		} else {
			say("fallback ended: snapshots go to KV again", good)
		}
	}
}
