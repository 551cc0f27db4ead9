package legacy

import (
	"errors"
	"slices"
)

// An older node can become the coordinator only if a majority of its voters has copied from one, or if every member with a vote accepts its
// term or reports a failing disk. No status in this file says any of that.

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

// respond returns the status for an older caller, or the report if caller is nil.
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
	case b.own.Led: // so the caller waits for a new leader, instead of denying at once
		return b.blank(), nil
	}
	b.hear(b.peer(caller.writer), *caller, true)
	if b.takeover != nil || b.own.HasLog || caller.serving {
		return b.statusFor(caller), nil
	}
	return status{}, errUpgraded // a response would make the caller's takeover wait for this node
}

// blank returns a status without a term. It says that this node is leaving, so that a coordinator removes it from its voters.
func (b *Bridge) blank() status {
	b.serial++
	return status{id: b.id, writer: b.cfg.Writer, serial: b.serial, leaving: true}
}

// report returns what this node knows of the election. Only upgraded nodes may get it.
func (b *Bridge) report() status {
	s := b.blank()
	s.saved, s.synced, s.leaving = b.saved, b.synced(), b.own.Leaving
	return s
}

// statusFor returns what a node without a leader tells an older one.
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

// present makes the leader look like a peer that relays to a coordinator. Its term is higher than any that the caller has from elsewhere.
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

// upgradedVoters omits the voters of the log that have been rolled back.
func (b *Bridge) upgradedVoters(caller uint64) (ids []uint64) {
	for _, m := range b.cfg.Peers.View().Members {
		id := idOf(m.Node)
		if m.Version >= logSince && id != caller && b.saved.lists(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// succeeding completes a history such that it replaces all that a peer knows.
func (b *Bridge) succeeding(peer *status, h history) history {
	h.origins, h.used = b.saved.allOrigins(), true
	if peer.exists() {
		h.origins = peer.allOrigins()
	}
	return h
}

// answerStore never confirms anything. A non-voter keeps the buckets of busy keys, which older nodes withhold from gossip.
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
