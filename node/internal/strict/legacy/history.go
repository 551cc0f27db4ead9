package legacy

import (
	"cmp"
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	// placeholder is the coordinator ID in every term that an upgraded node starts. No member has
	// this ID, so older nodes can never copy from that coordinator, and therefore never count
	// toward a majority again.
	placeholder = 1

	unnamed    = 0 // the origin that is assumed for a history without recorded origins
	maxOrigins = 16
)

// idOf returns the ID of a member, which is the hash of its name and so is stable across restarts.
func idOf(node string) uint64 { return xxhash.Sum64String(node) }

// term is the period of one coordinator. The highest term wins.
type term struct{ number, writer, node uint64 }

func (t term) compare(o term) int {
	return cmp.Or(cmp.Compare(t.number, o.number), cmp.Compare(t.writer, o.writer))
}

// epoch is the version of a list of voters: a term, and the number of changes within that term.
type epoch struct {
	term    term
	changes uint64
}

func (e epoch) compare(o epoch) int {
	return cmp.Or(e.term.compare(o.term), cmp.Compare(e.changes, o.changes))
}

// history records which voters have the decisions of one cluster. Its slices are never changed in
// place.
type history struct {
	origins []uint64 // the writer IDs of the first coordinators of this cluster and of the clusters merged into it
	epoch   epoch
	voters  []uint64 // sorted IDs
	used    bool     // the cluster has decided at least one request
}

func (h history) exists() bool { return h.epoch != epoch{} }

// isLog reports whether an upgraded node has chosen the voters.
func (h history) isLog() bool { return h.epoch.term.node == placeholder }

// isElected reports whether an older coordinator has chosen the voters.
func (h history) isElected() bool { return h.exists() && !h.isLog() }

func (h history) lists(id uint64) bool { return slices.Contains(h.voters, id) }

func (h history) isUnnamed() bool { return slices.Equal(h.origins, []uint64{unnamed}) }

// isSame reports whether two histories describe the same cluster. The history of a log matches
// every history, because a log succeeds them all. The remaining rules are the ones that older nodes
// use.
func (h history) isSame(o history) bool {
	if h.isLog() || o.isLog() {
		return true
	}
	if h.isUnnamed() != o.isUnnamed() && (h.epoch.term == o.epoch.term || count(h.voters, o.lists) > 1) {
		return true
	}
	return slices.ContainsFunc(h.origins, func(origin uint64) bool { return slices.Contains(o.origins, origin) })
}

// join returns the later of two histories of the same cluster, with the origins of both.
func (h history) join(o history) history {
	if o.epoch.compare(h.epoch) > 0 {
		h, o = o, h
	}
	switch {
	case h.isUnnamed():
		h.origins = o.origins
	case !o.isUnnamed():
		h.origins = addOrigins(h.origins, o.origins)
	}
	h.used = h.used || o.used
	return h
}

func addOrigins(origins, more []uint64) []uint64 {
	for _, origin := range more {
		if len(origins) < maxOrigins && !slices.Contains(origins, origin) {
			origins = append(slices.Clip(origins), origin)
		}
	}
	return origins
}

// saved is the content of the file `term`.
type saved struct {
	term term
	history
	unmerged []history // the histories of other clusters that this cluster has come into contact with

	established bool   // the node has the data of a cluster, or has made sure that there is none
	enrolled    bool   // the node still remembers every term that it accepted as a voter
	stoppedAs   uint64 // the node's ID if it stopped cleanly and has not caught up since; otherwise 0
}

// histories returns all histories that the node knows, starting with its own.
func (s *saved) histories() []history {
	if !s.exists() {
		return nil
	}
	return append([]history{s.history}, s.unmerged...)
}

// allOrigins returns the origins of all histories that the node knows. A history needs all of them
// to be accepted as their successor.
func (s *saved) allOrigins() (origins []uint64) {
	for _, h := range s.histories() {
		origins = addOrigins(origins, h.origins)
	}
	if len(origins) == 0 {
		return []uint64{unnamed}
	}
	return origins
}

// learn merges a history that a peer has reported. Histories without decisions are dropped, unless
// none has decisions, in which case the latest is kept.
func (s *saved) learn(heard history) {
	var known []history
	joined := heard
	for _, h := range s.histories() {
		if h.isSame(heard) {
			joined = h.join(joined)
		} else {
			known = append(known, h)
		}
	}
	if s.isSame(heard) {
		known = slices.Insert(known, 0, joined)
	} else {
		known = append(known, joined)
	}
	latest := slices.MaxFunc(known, func(a, b history) int { return a.epoch.compare(b.epoch) })
	known = slices.DeleteFunc(known, func(h history) bool { return !h.used })
	if len(known) == 0 {
		known = []history{latest}
	}
	s.enrolled = s.enrolled && s.isSame(known[0])
	s.history, s.unmerged = known[0], known[1:]
}

func count[T any](all []T, counts func(T) bool) (n int) {
	for _, v := range all {
		if counts(v) {
			n++
		}
	}
	return n
}

func isMajority(voters []uint64, counts func(uint64) bool) bool {
	return 2*count(voters, counts) > len(voters)
}
