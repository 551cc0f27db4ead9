package raftlog

import "slices"

// replicaState is what a leader knows about a member, or about a replica that asks to become one.
type replicaState struct {
	Member
	joined   bool // the replica is a member of the log
	leader   bool
	wanted   bool // its node should vote, is not stopping, and has no newer replica
	leaving  bool // its node is stopping
	live     bool
	impaired bool // it cannot lead, or its node is stopping without leaving
	caughtUp bool
	match    uint64 // the highest index that the replica is known to have
}

func (r replicaState) votes() bool { return r.joined && !r.Learner }

// eligible reports whether the replica may be added as a learner, be promoted to a voter, or become
// the leader.
func (r replicaState) eligible() bool { return r.wanted && r.live && !r.impaired }

type action int

const (
	noAction action = iota
	addLearner
	promote
	remove
	handOver
	awaitLearner // nothing can be done until a learner has caught up
)

// nextChange returns a leader's next step towards the wanted voters. No step leaves the voters
// without a live majority.
func nextChange(replicas []replicaState) (action, Member) {
	for _, r := range replicas {
		if r.Learner && r.eligible() && r.caughtUp {
			return promote, r.Member
		}
	}
	// Remove dead members first, because that shrinks the majority, and so may allow a live one to
	// be removed.
	for _, live := range []bool{false, true} {
		for _, r := range replicas {
			unwanted := r.joined && !r.wanted && !r.leader
			if unwanted && r.live == live && isDispensable(r, replicas) {
				return remove, r.Member
			}
		}
	}
	for _, r := range replicas {
		if r.leader && (r.impaired || !r.wanted && isDispensable(r, replicas)) {
			if next, ok := successor(replicas); ok {
				return handOver, next.Member
			}
		}
	}
	for _, r := range replicas {
		sameNode := func(other replicaState) bool { return other.joined && other.Node == r.Node }
		if !r.joined && r.eligible() && !slices.ContainsFunc(replicas, sameNode) {
			return addLearner, r.Member
		}
	}
	if slices.ContainsFunc(replicas, func(r replicaState) bool { return r.Learner && r.eligible() }) {
		return awaitLearner, Member{}
	}
	return noAction, Member{}
}

// isDispensable reports whether a member can be removed, which requires a live majority among the
// other voters. A voter that is stopping also requires a live majority among the voters that stay.
// Without that majority the log will stop anyway, and if the stopping node remains a voter, more
// combinations of restarted nodes can form a majority later.
func isDispensable(member replicaState, replicas []replicaState) bool {
	if member.Learner {
		return true
	}
	if member.leaving && !hasLiveMajority(replicas, func(r replicaState) bool { return r.wanted }) {
		return false
	}
	return hasLiveMajority(replicas, func(r replicaState) bool { return r.ID != member.ID })
}

func hasLiveMajority(replicas []replicaState, counts func(replicaState) bool) bool {
	voters, live := 0, 0
	for _, r := range replicas {
		if r.votes() && counts(r) {
			voters++
			if r.live {
				live++
			}
		}
	}
	return 2*live > voters
}

// successor returns the eligible voter with the longest log.
func successor(replicas []replicaState) (best replicaState, ok bool) {
	for _, r := range replicas {
		if r.votes() && r.eligible() && r.match > best.match {
			best, ok = r, true
		}
	}
	return best, ok
}

func findMember(members []Member, id uint64) (Member, bool) {
	for _, m := range members {
		if m.ID == id {
			return m, true
		}
	}
	return Member{}, false
}

func isVoter(members []Member, id uint64) bool {
	m, ok := findMember(members, id)
	return ok && !m.Learner
}

func countVoters(members []Member) (count int) {
	for _, m := range members {
		if !m.Learner {
			count++
		}
	}
	return count
}
