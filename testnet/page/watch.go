package page

import (
	"fmt"
	"strings"
	"time"
)

// watch notices what changed between two sights, and says it once. It belongs to the hub.
type watch struct {
	deaf  map[pair]bool          // region that does not reach a node, as it was said
	since map[pair]time.Duration // of those for which it is otherwise now
	low   map[pair]bool          // region and limit
	last  *sight                 // nil: nothing was seen yet

	destinations string // of snapshots, as they were last said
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
			say(n.Name+" has started", note)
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
	var lost, found []*nodeSight
	for _, n := range changed {
		key := pair{r.name, n.Name}
		delete(w.since, key)
		if w.deaf[key] = !w.deaf[key]; w.deaf[key] {
			lost = append(lost, n)
		} else {
			found = append(found, n)
		}
	}
	if names := enumerate(s.names(lost)); names != "" {
		say(fmt.Sprintf("%s cannot reach %s", r.name, names), bad)
	}
	if names := enumerate(s.names(found)); names != "" {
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
		say(fmt.Sprintf("refill in %s fell below 20%%: %s", r.name, abridge(fell)), bad)
	}
	if len(back) > 0 {
		say(fmt.Sprintf("refill in %s recovered: %s", r.name, abridge(back)), good)
	}
}

// stores says where snapshots go, whenever that changes.
func (w *watch) stores(s *sight, say func(text, tone string)) {
	if snapshots, used := s.snapshots(); used != "" && used != w.destinations {
		w.destinations = used
		if len(s.up()) >= len(w.last.up()) { // the loss of the last node that knew of a fault is no recovery
			say(snapshots.Text, snapshots.Tone)
		}
	}
}
