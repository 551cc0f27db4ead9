package legacy

import (
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
)

// member is a node of the cluster.
type member struct {
	gossip.Member
	id     uint64
	status *status // nil: it is unreachable

	older    bool // it runs a release without the Raft log; false while its version is unknown
	tooOld   bool // it is older, and cannot share strict limits with nodes that use the log
	votes    bool
	replaced bool // it has lost its vote while unreachable
	waived   bool // it was replaced while no limit was strict; see Bridge.waiveReplaced
}

// isRunning reports whether gossip has recently received a message from the member.
func (m *member) isRunning() bool { return time.Since(m.HeardAt) < silence }

// survey is a snapshot of the members and their statuses. Its methods apply the rules that older
// releases use for a takeover.
type survey struct {
	self    status
	hasLog  bool
	members []*member // including this node
	left    []string  // former members that stopped cleanly
}

func (s *survey) member(id uint64) *member {
	i := slices.IndexFunc(s.members, func(m *member) bool { return m.id == id })
	if i < 0 {
		return nil
	}
	return s.members[i]
}

// statusOf returns a member's status, or nil if the member is unreachable or cannot save a term
// because its disk is failing.
func (s *survey) statusOf(id uint64) *status {
	m := s.member(id)
	if m == nil || m.status == nil || m.status.failing {
		return nil
	}
	return m.status
}

func (s *survey) isPresent(id uint64) bool { return s.statusOf(id) != nil }

func (s *survey) reachableOlder() []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return !m.older || m.status == nil })
}

func (s *survey) olderVoters() int {
	return count(s.members, func(m *member) bool { return m.older && m.votes })
}

// isInformed reports whether a node is present and still has every decision that it confirmed in
// history h.
func (s *survey) isInformed(id uint64, h history) bool {
	peer := s.statusOf(id)
	return peer != nil && peer.synced != epoch{} && peer.isElected() && peer.isSame(h)
}

// olderCanElect reports whether the older nodes can get a coordinator by themselves.
func (s *survey) olderCanElect() bool {
	if !slices.ContainsFunc(s.members, func(m *member) bool { return m.votes && !m.older }) {
		return true
	}
	return isMajority(s.self.voters, func(id uint64) bool { return s.isInformed(id, s.self.history) && s.member(id).older })
}

func (s *survey) hasInformedMajority() bool {
	for _, h := range s.self.histories() {
		if !isMajority(h.voters, func(id uint64) bool { return s.isInformed(id, h) }) {
			return false
		}
	}
	return s.self.isElected()
}

// needs reports whether a member may have decisions of an older coordinator. That includes a voter
// that has lost its vote while unreachable, because it still has its data.
func (s *survey) needs(m *member) bool {
	if !m.older && !s.self.isElected() {
		return false
	}
	mayList := func(h history) bool { return h.lists(m.id) || m.replaced && s.mayLackVoter(h) }
	return m.votes || !m.waived && slices.ContainsFunc(s.self.histories(), mayList)
}

// mayLackVoter reports whether the voter list of h may be incomplete: the last coordinator may have
// added a voter, confirmed decisions with only that voter, and then lost the record of both
// together with its disk.
func (s *survey) mayLackVoter(h history) bool {
	keptDisk := func(id uint64) bool { return !s.isPresent(id) || s.statusOf(id).enrolled }
	return !keptDisk(h.epoch.term.node) && !isMajority(h.voters, keptDisk)
}

// obstacles returns the nodes that a takeover waits for.
func (s *survey) obstacles() (missing, tooOld []string) {
	if s.hasLog && s.self.isLog() || s.hasInformedMajority() {
		return nil, nil
	}
	for _, m := range s.members {
		switch {
		case !s.needs(m) || s.isPresent(m.id):
		case m.tooOld && m.isRunning():
			tooOld = append(tooOld, m.Node)
		default:
			missing = append(missing, m.Node)
		}
	}
	for _, h := range s.self.histories() {
		missing = append(missing, s.missingLeavers(h)...)
	}
	slices.Sort(missing)
	return slices.Compact(missing), tooOld
}

// missingLeavers returns the voters to wait for after several voters were stopped together. Each of
// them may have seen the others leave the cluster, and must not restart as if it were the whole
// cluster. So the absent voters are listed until a majority has returned.
func (s *survey) missingLeavers(h history) []string {
	returned := func(id uint64) bool {
		peer := s.statusOf(id)
		return peer != nil && peer.stoppedAs == id && !peer.leaving
	}
	stoppedTogether := returned(s.self.id) || slices.ContainsFunc(h.voters, returned)
	if !h.isElected() || !stoppedTogether {
		return nil
	}
	leavers := slices.DeleteFunc(slices.Clone(s.left), func(node string) bool { return !h.lists(idOf(node)) })
	remaining := len(leavers) + count(s.members, func(m *member) bool { return h.lists(m.id) && !m.waived })
	if 2*count(h.voters, s.isPresent) > remaining {
		return nil
	}
	return leavers
}

func (s *survey) isQuorum() bool {
	missing, tooOld := s.obstacles()
	return len(missing)+len(tooOld) == 0
}

// sources returns the peers whose state a takeover copies, after it has made them stop deciding.
func (s *survey) sources() []*member {
	return slices.DeleteFunc(slices.Clone(s.members), func(m *member) bool { return m.id == s.self.id || !s.needs(m) || !s.isPresent(m.id) })
}
