package page

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

// destinations words the values of api.StoreState.WritesTo, the worst first.
var destinations = []struct{ writesTo, words, tone, risk string }{
	{"none", "are not saved", bad, "a crash of all nodes loses recent usage"},
	{"local", "reach only the local disk", bad, "losing the disks of all nodes loses recent usage"},
	{"fallback", "fall back to Redis", note, "KV is brought up to date when it recovers"},
	{"primary", "go to KV", good, ""},
}

// snapshots says where the snapshots of the running nodes go. The result used names these
// destinations, and is empty if no node has tried a snapshot.
func (s *sight) snapshots() (l line, used string) {
	byDestination := map[string][]*nodeSight{}
	for _, n := range s.up() {
		store := n.Cluster.Store
		if store.WritesTo != "primary" || store.LastSnapshot != nil { // "primary" is also its initial value
			to := n.writesTo()
			byDestination[to] = append(byDestination[to], n)
		}
	}
	var parts []string
	for _, d := range destinations {
		nodes := byDestination[d.writesTo]
		if nodes == nil {
			continue
		}
		if parts == nil {
			l.Tone = d.tone
		}
		used += d.writesTo + " "
		if len(nodes) == len(s.up()) {
			parts = append(parts, d.words)
		} else {
			parts = append(parts, d.words+" on "+abridge(s.names(nodes)))
		}
	}
	if parts == nil {
		return line{note, "no running node has saved a snapshot"}, ""
	}
	l.Text = "snapshots " + strings.Join(parts, ", and ")
	return l, used
}

// storageEffect says what follows from the worst destination of snapshots, unless that is KV.
func (s *sight) storageEffect() (effect []explanation) {
	snapshots, used := s.snapshots()
	for _, d := range destinations {
		if d.risk != "" && strings.HasPrefix(used, d.writesTo) {
			text := "The " + snapshots.Text + ". Requests are not affected, and " + d.risk + "."
			effect = append(effect, explanation{line: line{d.tone, text}})
		}
	}
	return effect
}

// writesTo returns where a node's last snapshot went, or else the next store that works, if the node
// has since found that one failing. An idle node learns that from its reconciler.
func (n *nodeSight) writesTo() string {
	to := n.Cluster.Store.WritesTo
	for i := len(destinations) - 1; i > 0; i-- {
		if to == destinations[i].writesTo && n.findsFailing(to) {
			to = destinations[i-1].writesTo
		}
	}
	return to
}

func (n *nodeSight) findsFailing(role string) bool {
	return slices.ContainsFunc(n.Cluster.Stores, func(store api.StoreHealth) bool { return store.Role == role && !store.Healthy })
}

// backlog says how old the snapshots are, and how much of them only Redis has.
func (s *sight) backlog() string {
	var oldest time.Duration
	pending := 0
	for _, n := range s.up() {
		pending += n.Cluster.Store.PendingSegments
		if at := n.Cluster.Store.LastSnapshot; at != nil {
			oldest = max(oldest, time.Since(*at))
		}
	}
	var sentences []string
	if oldest > 0 {
		sentences = append(sentences, english.Sprintf("The last complete ones are up to %.0f s old.", oldest.Seconds()))
	}
	if pending > 0 {
		sentences = append(sentences, "KV lacks "+plural(pending, "segment")+" that Redis has.")
	}
	return strings.Join(sentences, " ")
}

// health says what the running nodes report about the store with a role. They notice a fault only
// at their next call.
func (s *sight) health(role string) line {
	failing := 0
	for _, n := range s.up() {
		if n.findsFailing(role) {
			failing++
		}
	}
	switch {
	case len(s.up()) == 0:
		return line{note, "unknown: no node is running"}
	case failing > 0:
		return line{bad, fmt.Sprintf("failing for %d of %s", failing, plural(len(s.up()), "node"))}
	}
	return line{good, "no node reports an error"}
}
