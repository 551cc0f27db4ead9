package legacy

import (
	"errors"
	"slices"

	"github.com/openclaw/edge/node/internal/peerapi"
)

// An older node can become the coordinator only if a majority of its voters has copied the state of
// a coordinator, or if every member with a vote accepts its term or reports a failing disk. The
// statuses that this file builds never claim any of that, so they cannot help an older node win an
// election.

var (
	errStarting = errors.New("strict: this node has not loaded its data yet")
	errUpgraded = errors.New("strict: this node uses the log, and does not vote in the election")
)

func (b *Bridge) answerStatus(request []byte) ([]byte, error) {
	var caller *status
	if len(request) > 0 {
		heard, err := b.decode(request)
		if err != nil {
			return nil, err
		}
		caller = &heard
	}
	own, err := b.respond(caller)
	if err != nil {
		return nil, err
	}
	return b.encode(own), nil
}

// respond returns the status to send to a caller of an older release. If caller is nil, the request
// came from an upgraded node, which gets this node's real state from Bridge.report.
func (b *Bridge) respond(caller *status) (status, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case !b.stepped:
		return status{}, errStarting
	case caller == nil:
		return b.report(), nil
	case b.own.Leads:
		return b.present(caller), nil
	case b.own.Led: // a response makes the caller wait for a new leader, instead of denying requests at once
		return b.blank(), nil
	}
	b.hear(b.peer(caller.writer), *caller, true)
	if b.takeover != nil || b.own.HasLog || caller.serving {
		return b.statusFor(caller), nil
	}
	return status{}, errUpgraded // a response would make the caller's takeover wait for this node
}

// blank returns a status without a term. The status claims that this node is leaving, so that an
// older coordinator removes this node from its voters.
func (b *Bridge) blank() status {
	b.serial++
	return status{id: b.id, writer: b.cfg.Writer, serial: b.serial, leaving: true}
}

// report returns this node's real election state. It must be sent only to upgraded nodes.
func (b *Bridge) report() status {
	s := b.blank()
	s.saved = b.saved
	s.synced = b.synced()
	s.leaving = b.own.Leaving
	return s
}

// statusFor returns the status that this node sends to an older node while the log has no leader.
func (b *Bridge) statusFor(peer *status) status {
	s, t := b.blank(), b.takeover
	if t == nil || t.term == (term{}) {
		return s
	}
	s.term, s.relays = t.term, true
	if t.phase > fencing {
		s.history = b.succeeding(peer, history{epoch: epoch{term: t.term}, voters: []uint64{b.id}})
	}
	return s
}

// present returns the status that the log's leader sends to an older node. It makes the leader look
// like a peer that relays to a coordinator, in a term higher than any that the caller has learned
// from other nodes.
func (b *Bridge) present(caller *status) status {
	e := &b.presented.epoch
	if e.term.number < b.saved.term.number || e.term.compare(caller.term) < 0 {
		*e = epoch{term: term{max(b.saved.term.number, caller.term.number) + 1, b.cfg.Writer, placeholder}}
	}
	voters := b.upgradedVoters(caller.id)
	if !slices.Equal(voters, b.presented.voters) {
		b.presented.voters = voters
		e.changes++
	}
	s := b.blank()
	s.term, s.relays = e.term, true
	s.history = b.succeeding(caller, b.presented)
	return s
}

// upgradedVoters returns the sorted IDs of the log's voters, except for the caller and voters that
// were rolled back to an older release.
func (b *Bridge) upgradedVoters(caller uint64) (ids []uint64) {
	for _, m := range b.cfg.Peers.View().Members {
		id := idOf(m.Node)
		if peerapi.Supports(m, peerapi.RaftLogSince, peerapi.AssumeOlder) && id != caller && b.saved.lists(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// succeeding returns h with its origins set so that the peer takes it for the successor of every
// history that the peer knows, and not for another cluster's.
func (b *Bridge) succeeding(peer *status, h history) history {
	h.origins, h.used = b.saved.allOrigins(), true
	if peer.exists() {
		h.origins = peer.allOrigins()
	}
	return h
}

// answerStore handles an older coordinator's request to store decisions. It always returns an
// error, so it never confirms a decision. A non-voter still merges the buckets, because older nodes
// withhold the buckets of busy keys from gossip.
func (b *Bridge) answerStore(request []byte) ([]byte, error) {
	buckets, reservations, err := decodeStore(request)
	if err == nil && len(reservations) == 0 && b.getsOnlyConfirmed() {
		err = b.cfg.Merge(buckets)
	}
	return nil, errors.Join(errUpgraded, err)
}

func (b *Bridge) getsOnlyConfirmed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.cfg.NonVoter && b.saved.isElected() && !b.saved.lists(b.id)
}
