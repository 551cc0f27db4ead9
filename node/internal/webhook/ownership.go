package webhook

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
)

// The webhook section of the config is not replicated, so a member may lack it, or may run a
// release without webhooks. Keys are therefore divided only among the reachable members that
// confirm that they send webhooks. If nodes disagree about that set of members, an event may be
// sent twice.

const askTimeout = 2 * time.Second

var errNotSending = errors.New("this node sends no webhooks")

// Answer handles a peer's Config.Ask call. It returns an error unless this node sends webhooks.
func (s *Sender) Answer([]byte) ([]byte, error) {
	if !s.isActive() {
		return nil, errNotSending
	}
	return nil, nil
}

// findSenders returns the names of this node and of the members that send, in the order of the
// member list.
func (s *Sender) findSenders(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	v, reach := s.cfg.View(), s.cfg.Refill.State.Load().Reach
	names := make([]string, len(v.Members), len(v.Members)+1)
	var calls sync.WaitGroup
	for i, m := range v.Members {
		if m.Node != s.cfg.Node && i < refill.MaxMembers && reach.Has(i) {
			calls.Go(func() {
				if s.cfg.Ask(ctx, m) == nil {
					names[i] = m.Node
				}
			})
		}
	}
	calls.Wait()
	return append(slices.DeleteFunc(names, func(name string) bool { return name == "" }), s.cfg.Node)
}

// owns reports whether this node sends the events of a key.
func (s *Sender) owns(limit, key string) bool {
	return crdt.Rendezvous(crdt.HashKey(limit, key), len(s.senders), func(i int) string { return s.senders[i] }) == s.cfg.Node
}
