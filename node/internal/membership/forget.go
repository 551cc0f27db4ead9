package membership

import (
	"errors"
	"fmt"
	"slices"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/persist/snapshot"
)

// Forget removes a member, or the stored values of a node that is none, on an operator's request.
// Errors are of type *api.Refusal.
func (s *Service) Forget(node string, force bool) error {
	a := s.Refill.State.Load()
	switch {
	case a.HasLinkTo(node):
		return &api.Refusal{
			Status: 409,
			Detail: fmt.Sprintf("%q is still reachable; %s, or, if it has just crashed, retry in %v", node, s.howToLeave(), s.Settings.Lease),
		}
	case slices.Contains(s.Gossip.OtherKey(), node):
		return &api.Refusal{
			Status: 409,
			Detail: fmt.Sprintf("%q is running with a different gossip key; correct gossip.keys, then run openclaw-edge reload", node),
		}
	}
	if err := s.Storage.Forget(node); !errors.Is(err, snapshot.ErrNoValues) {
		return s.concludeForgetWriter(node, err)
	}
	loss := s.ForgetWarning(node)
	if !a.Majority && !force {
		risks := fmt.Sprintf("if %q is still running, removing it lets both sides of the partition refill at the full rate, and when they meet again, "+
			"it exits and sets its saved data aside, which can lose all usage, top-ups, plans, blocks and votes that this node has not received", node)
		if loss != "" {
			risks += "; " + loss
		}
		return &api.Refusal{Status: 409, Code: api.CodeNotApplied,
			Detail: "this node cannot reach a majority of the members, so nothing was changed; " + risks +
				"; first restore connectivity, or start the members with their disks; " +
				"add --force (force=true) only if you have checked on their machines that they are permanently gone"}
	}
	switch err := s.Gossip.Forget(node); {
	case errors.Is(err, gossip.ErrUnknown):
		return &api.Refusal{Status: 404, Detail: fmt.Sprintf("unknown member %q; list the members with openclaw-edge members or GET /v1/cluster", node)}
	case err != nil:
		return &api.Refusal{Status: 409, Detail: fmt.Sprintf("cannot remove %q: %v", node, err)}
	}
	s.Log.Warn("member removed from the cluster", "member", node, "force", force)
	if loss != "" {
		s.Log.Warn(loss)
	}
	return nil
}

// concludeForgetWriter reports the result of forgetting a node that has only left values in the stores.
func (s *Service) concludeForgetWriter(node string, err error) error {
	switch {
	case errors.Is(err, snapshot.ErrWriting):
		return &api.Refusal{Status: 409, Detail: fmt.Sprintf("%q is not a member, but has written to a store since this node started, so it may be running; "+
			"if it belongs to another cluster, give that one its own Redis database or KV namespace; once it has stopped writing here, restart this node and retry", node)}
	case err != nil:
		return &api.Refusal{Status: 409, Detail: fmt.Sprintf("cannot remove the stored values of %q yet: %v", node, err)}
	}
	s.Log.Warn("the stored values of a node that is not a member will be deleted; their data is kept", "writer", node)
	return nil
}

// ForgetWarning says what removing a node now can lose or leaves in place, or returns "".
func (s *Service) ForgetWarning(node string) string {
	if slices.Contains(s.Storage.UnknownWriters(s.Storage.Stats()), node) {
		return node + " was not a member; its stored values are deleted within a few minutes, and the usage and customers that were merged from them stay"
	}
	if !s.Strict.HasOnlyCopy(node) {
		return ""
	}
	return fmt.Sprintf("%s may have strict %s that the reachable nodes lack, and its removal loses that data", node, s.Strict.DataAtRisk())
}

func (s *Service) howToLeave() string {
	if s.Voters() >= minKeptVoters {
		return "lower gossip.voters and stop it with SIGTERM"
	}
	return "stop it with SIGTERM and it leaves the cluster by itself"
}
