package reserve

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt/reservations"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// A node that has no record of a reservation must still know whether its settlement has to wait for
// the leader of strict limits. It finds the limits from the client's ID, and looks them up in its
// own config, so the answer follows edits. A group's ID has the group's name. The ID of a single
// ordinary limit has a tag, which is a hash of the limit's name, in place of half of its checksum:
//
//	┌─────────────────────┬──────────────────────────────────┬───────┐
//	│ random and times 20 │ checksum 2, which covers the tag │ tag 2 │
//	└─────────────────────┴──────────────────────────────────┴───────┘
//
// The tag is not in the random part of the ID, because all nodes must derive the same
// random part to recognize the attempts of one request or renewal. An ID without a tag may belong
// to any limit.

type limitTag [2]byte

func tagOf(limit string) (tag limitTag) {
	binary.BigEndian.PutUint16(tag[:], uint16(xxhash.Sum64String(limit)))
	return tag
}

// withTag returns id with a tag, and the checksum that goes with it.
func (r *Reservations) withTag(id reservations.ID, tag limitTag) reservations.ID {
	r.checkID(&id, "\x00"+string(tag[:])) // no group has such a name
	copy(id[22:], tag[:])
	return id
}

// tagIn returns the tag of an ID that this cluster has issued with one.
func (r *Reservations) tagIn(id reservations.ID) (tag limitTag, ok bool) {
	tag = limitTag(id[22:])
	return tag, id == r.withTag(id, tag)
}

// tagIfOrdinary adds a tag, the hash of the limit's name, to a new ID if the cluster has strict
// limits but this reservation involves none. A node without the record can then settle the
// reservation without waiting for the leader.
func (r *Reservations) tagIfOrdinary(id reservations.ID, group, limit string) reservations.ID {
	if group != "" || !r.Takes.HasStrict() || r.leadsToStrict(limit) {
		return id
	}
	if len(r.View().Members) < 2 {
		return id
	}
	return r.withTag(id, tagOf(limit))
}

// namesOrdinaryLimits reports whether a client's ID shows that no part of its reservation can
// affect a strict limit. Caller holds mu.
func (r *Reservations) namesOrdinaryLimits(client string) bool {
	text, group, _ := strings.Cut(client, ".")
	id, _ := decodeID(text)
	set := r.Takes.InForce()
	if group == "" {
		tag, isTagged := r.tagIn(id)
		isMeant := func(l *limiter.Limit) bool { return tagOf(l.Name) == tag } // several limits can have the same tag
		return isTagged && slices.ContainsFunc(set.All, isMeant) && !anyLeadsToStrict(set, set.All, isMeant)
	}
	isOrdinaryIn := func(set *limit.InForce) bool {
		return !anyLeadsToStrict(set, set.Named(group), func(l *limiter.Limit) bool { return hasPart(group, l) })
	}
	// A reservation from before the last config edit has parts for the limits that its group had
	// then. Those must be ordinary too.
	made, known := id.Made()
	mayPrecedeEdit := r.limitsBefore != nil && (!known || made <= r.limitsChanged)
	return isOrdinaryIn(set) && (!mayPrecedeEdit || isOrdinaryIn(r.limitsBefore))
}

// anyLeadsToStrict reports whether one of the selected limits is strict, or has a strict quota in
// its spending chain.
func anyLeadsToStrict(set *limit.InForce, limits []*limiter.Limit, selected func(*limiter.Limit) bool) bool {
	return slices.ContainsFunc(limits, func(first *limiter.Limit) bool {
		return selected(first) && slices.ContainsFunc(set.AppendChain(nil, first), func(l *limiter.Limit) bool { return l.Strict })
	})
}
