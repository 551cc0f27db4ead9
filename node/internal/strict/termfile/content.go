package termfile

import (
	"slices"

	"github.com/cespare/xxhash/v2"
)

const (
	logTerm    = 1 // stands in term.node for the coordinator if the term is that of a log
	unnamed    = 0 // the origin that is assumed for a history without recorded origins
	maxOrigins = 16
)

// idOf returns the ID by which the file knows a node.
func idOf(node string) uint64 { return xxhash.Sum64String(node) }

// term is the period of one coordinator or leader.
type term struct{ number, writer, node uint64 }

// epoch is the version of a list of voters: a term, and the number of changes within that term.
type epoch struct {
	term    term
	changes uint64
}

// history records which voters have the decisions of one cluster.
type history struct {
	origins []uint64 // the writer IDs of the first coordinators of this cluster and of the clusters merged into it
	epoch   epoch
	voters  []uint64 // sorted IDs
	used    bool     // the cluster has decided at least one request
}

func (h history) exists() bool { return h.epoch != epoch{} }

// isElected reports whether the voters are those of a release without a log.
func (h history) isElected() bool { return h.exists() && h.epoch.term.node != logTerm }

// content is what the file holds.
type content struct {
	term term
	history
	unmerged []history // the histories of other clusters that this cluster has come into contact with

	established bool   // the node has the data of a cluster, or has made sure that there is none
	enrolled    bool   // the node still remembers every term that it accepted as a voter
	stoppedAs   uint64 // the node's ID if it stopped cleanly and has not caught up since; otherwise 0
}

// histories returns all histories that the node knows, starting with its own.
func (c *content) histories() []history {
	if !c.exists() {
		return nil
	}
	return append([]history{c.history}, c.unmerged...)
}

func (c *content) hasElection() bool { return slices.ContainsFunc(c.histories(), history.isElected) }

func (c *content) hasFormerVoter(id uint64) bool {
	return slices.ContainsFunc(c.histories(), func(h history) bool { return h.isElected() && slices.Contains(h.voters, id) })
}

// rename gives the node with the ID id the place of the voter that stopped on the same disk, which
// will not return.
func (c *content) rename(id uint64) {
	i := slices.Index(c.voters, c.stoppedAs)
	if c.isElected() && i >= 0 {
		c.voters = sorted(slices.Concat(c.voters[:i], c.voters[i+1:], []uint64{id}))
		c.stoppedAs = id
	}
}

func (c *content) inherit(peer *content) {
	if c.exists() {
		return
	}
	c.history, c.unmerged = peer.history, peer.unmerged
	c.enrolled = false
	if peer.term.number > c.term.number {
		c.term = peer.term
	}
}

// follow updates the content from the state of the node with the ID id.
func (c *content) follow(id uint64, s State) {
	c.established = s.Established
	isFirstLog := s.HasLog && !c.exists()
	needsNoVoters := !s.Strict && c.hasElection()
	if s.Led || isFirstLog || needsNoVoters {
		c.followLog(s)
	}
	switch {
	case s.Strict && s.Leaving:
		c.stoppedAs = id
	case s.Led || !s.Strict:
		c.stoppedAs = 0
	}
}

// followLog replaces all histories with that of the log.
func (c *content) followLog(s State) {
	if c.term.node != logTerm {
		c.term.number++
	}
	c.term = term{number: max(c.term.number, s.Term), node: logTerm}
	var voters []uint64
	for _, node := range s.Voters {
		voters = append(voters, idOf(node))
	}
	c.history = history{origins: c.allOrigins(), epoch: epoch{term: c.term}, voters: sorted(voters), used: true}
	c.unmerged, c.enrolled = nil, s.HasLog
}

// allOrigins returns the origins of all histories. The format requires at least one.
func (c *content) allOrigins() (origins []uint64) {
	for _, h := range c.histories() {
		for _, origin := range h.origins {
			if len(origins) < maxOrigins && !slices.Contains(origins, origin) {
				origins = append(origins, origin)
			}
		}
	}
	if len(origins) == 0 {
		return []uint64{unnamed}
	}
	return origins
}

func sorted(ids []uint64) []uint64 { return slices.Compact(slices.Sorted(slices.Values(ids))) }
