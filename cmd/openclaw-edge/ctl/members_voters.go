package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// A scale-down is safe only once every member has the new gossip.voters. The finding voters_differ
// cannot tell, because it waits for a rollout to settle. So the command compares the numbers in the
// response that it shows.

// differingVoter is a member that is not known to have the gossip.voters of the queried node.
type differingVoter struct{ node, reason string }

func differingVoters(c *api.Cluster) (found []differingVoter) {
	if c.WantedVoters == 0 {
		return nil
	}
	if !c.Ready {
		found = append(found, differingVoter{c.Node, "not ready, so it may not know all members"})
	}
	for _, m := range c.Members {
		isAlive := m.State == "alive"
		switch {
		case m.Node == c.Node, m.NeverVotes:
		case !isAlive && !m.Voter: // no majority depends on it, and it may stay listed forever
		case !isAlive: // it may have restarted with another number since it last reported one
			found = append(found, differingVoter{m.Node, "unreachable"})
		case m.WantedVoters == 0:
			found = append(found, differingVoter{m.Node, "not set, or not reported yet"})
		case m.WantedVoters != c.WantedVoters:
			found = append(found, differingVoter{m.Node, strconv.Itoa(m.WantedVoters)})
		}
	}
	return found
}

// differingVotersText is empty if all members agree. Scripts look for the word "differs".
func differingVotersText(c *api.Cluster) string {
	var members []string
	for _, m := range differingVoters(c) {
		members = append(members, fmt.Sprintf("%s (%s)", name(m.node), m.reason))
	}
	if len(members) == 0 {
		return ""
	}
	return "gossip.voters differs or is unknown on " + strings.Join(members, ", ")
}

// withDifferingVoters adds the list voters_differ to a response of /v1/cluster that has
// wanted_voters. It keeps all other bytes.
func withDifferingVoters(body []byte) []byte {
	var c api.Cluster
	if json.Unmarshal(body, &c) != nil || c.WantedVoters == 0 {
		return body
	}
	nodes := []string{}
	for _, m := range differingVoters(&c) {
		nodes = append(nodes, m.node)
	}
	list, _ := json.Marshal(nodes) // strings always encode
	return fmt.Appendf(nil, `%s,"voters_differ":%s}`, body[:bytes.LastIndexByte(body, '}')], list)
}
