package snapshots

import (
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/nodetest/inside"
)

// totals has the counts that only grow: the tokens taken from the limit "meter", and anonymous
// votes. Its keys are those of usages.
type totals map[string]int64

// floor is what the shared stores had acknowledged at some time.
type floor struct {
	totals
	at time.Time
}

func (u usage) total() int64 { return int64(u.Used/crdt.Token) + u.Up }

func readTotals(n *inside.Node) totals {
	all := totals{}
	for i := range meterKeys {
		b, _ := n.Look("meter", user(i))
		all["meter/"+user(i)] = int64(b.Used / crdt.Token)
	}
	for i := range subjects {
		all[counted(i)] = n.LookRating(counted(i)).Up
	}
	return all
}

// snapshot asks each node for a snapshot, and records what the stores must restore from now on. A
// disk must have what its node had. The shared stores must have what all nodes had, if all
// succeeded and agreed on the owners. It reports whether that is so.
func (s *history) snapshot() bool {
	isComplete := s.isWhole()
	var common totals
	for _, h := range s.serving() {
		had, diskWorks := readTotals(h.Node), !h.disk.isDown()
		err := h.Snapshot(s.t.Context())
		isComplete = isComplete && err == nil
		if err == nil && diskWorks && !h.process.isDead() { // with a shared store, Snapshot does not report a failure of the disk
			h.floor = had
		}
		if common == nil {
			common = maps.Clone(had)
		}
		for name := range common {
			common[name] = min(common[name], had[name])
		}
	}
	if !isComplete || !s.isWhole() {
		return false
	}
	s.floors = append(s.floors, floor{common, time.Now()})
	return true
}

// floorAt returns the greatest totals that the shared stores had acknowledged by some time.
func (s *history) floorAt(at time.Time) totals {
	most := totals{}
	for _, f := range s.floors {
		for name, n := range f.totals {
			if !f.at.After(at) {
				most[name] = max(most[name], n)
			}
		}
	}
	return most
}

// checkBounds checks the promise that holds at every moment: the stores restore at least what they
// acknowledged, and at most what was used. A stale read of the shared stores may lack only what was
// acknowledged within the lag.
func (s *history) checkBounds(h *host) {
	names := []string{"the disk of " + h.Config.Node}
	sets := [][]contents{{h.disk.newest()}}
	floors := []totals{h.floor}
	if s.primary != nil {
		names = append(names, "the shared stores")
		sets = append(sets, s.viewShared((*memory).newest))
		floors = append(floors, s.floorAt(time.Now()))
	}
	if s.lag() > 0 {
		names = append(names, "a stale read of the shared stores")
		sets = append(sets, s.viewShared((*memory).stale))
		floors = append(floors, s.floorAt(time.Now().Add(-s.lag())))
	}
	for i, found := range s.restore(time.Now(), sets...) {
		for _, name := range slices.Sorted(maps.Keys(s.used)) {
			if got := found[name].total(); got < floors[i][name] || got > s.used[name] {
				s.fail(name, "%s restored %d, but %d were stored and %d used", names[i], got, floors[i][name], s.used[name])
			}
		}
	}
}

func (c *cluster) viewShared(view func(*memory) contents) (set []contents) {
	for _, m := range c.shared() {
		set = append(set, view(m))
	}
	return set
}
