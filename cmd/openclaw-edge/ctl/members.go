package ctl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

type membersCmd struct{}

func (*membersCmd) Help() string {
	return `The table shows the cluster as the queried node sees it. LAG is the age of the oldest change that a member has not acknowledged.
CLOCK SKEW is how far the member's clock is ahead. STATE is "stopped" for a member that has shut down and is expected back.
If the cluster has strict limits, STATE also shows a disk that is slow or failing, and a voter that does not get their log.

Below the table are how many more voters may fail, the Raft leader of strict limits, the refill speed of each partition policy on this node
(0% means that refill has stopped), and the stores. The last lines say what is wrong and what to do. For all nodes, run "openclaw-edge status".

With gossip.voters, a line that contains "differs" names each member that is not known to have the same number; with -o json, the list
voters_differ does. That includes unreachable voters, and the queried node until it is ready.`
}

func (*membersCmd) Examples() string {
	return `openclaw-edge members
openclaw-edge members --addr edge-2:8080 -o json`
}

func (*membersCmd) Run(s *session) error {
	var c api.Cluster
	status, body, err := s.call("GET", "/v1/cluster")
	if err == nil && s.json {
		body = withDifferingVoters(body)
	}
	if _, err := s.decode(status, body, err, &c); err != nil || s.json {
		return err
	}
	table(s.out, "NODE|REGION|STATE|LAG|ROUND TRIP|CLOCK SKEW|ADDRESS", memberRows(&c))
	if text := votersText(&c); text != "" {
		s.say("%s", text)
	}
	if text := differingVotersText(&c); text != "" {
		s.say("%s", text)
	}
	if c.Coordinator != "" {
		s.say("leader of strict limits: %s", name(c.Coordinator))
	}
	fit := "ready"
	if !c.Ready {
		fit = "not ready"
	}
	s.say("%s reaches %d of %d members, including itself; %s", name(c.Node), c.ReachableMembers, c.ExpectedMembers, fit)
	var speeds []string
	for _, p := range []string{"quorum", "share", "open"} {
		speeds = append(speeds, fmt.Sprintf("%s %.0f%%", p, 100*c.Policies[p].Speed))
	}
	refill := "refill speed: " + strings.Join(speeds, ", ")
	if c.RefillPaused {
		refill += "; paused until you run \"openclaw-edge refill resume\""
	}
	s.say("%s", refill)
	s.say("store: %s", storeText(&c.Store)+healthText(c.Stores))
	var advised []string
	for _, f := range c.Findings {
		s.say("%s: %s", f.Severity, f.Problem)
		advised = s.saySteps(f.Action, advised)
	}
	return nil
}

func memberRows(c *api.Cluster) (rows [][]string) {
	for _, m := range c.Members {
		state := m.State
		if m.Stopped {
			state = "stopped"
		}
		if m.NeverVotes {
			state += " (never votes)"
		} else if !m.Voter && slices.ContainsFunc(c.Members, func(o api.Member) bool { return o.Voter }) { // a node that is joining knows no voters
			state += " (no vote)"
		}
		if m.Disk != "" {
			state += " (" + name(m.Disk) + " disk)"
		} else if m.NoLog {
			state += " (no log)"
		}
		link := []string{span(m.LagMS), span(m.RTTMS), span(m.ClockSkewMS)}
		if m.Node == c.Node {
			link = []string{"-", "-", "-"}
		}
		rows = append(rows, slices.Concat([]string{name(m.Node), name(m.Region), state}, link, []string{name(cmp.Or(m.Address, "-"))}))
	}
	return rows
}

// votersText says how many voters there are, how many there should be, and how many may fail. It is
// empty if the node reports only the first.
func votersText(c *api.Cluster) string {
	voters := 0
	for _, m := range c.Members {
		if m.Voter {
			voters++
		}
	}
	var text string
	if c.WantedVoters > 0 {
		text = fmt.Sprintf("; gossip.voters is %d", c.WantedVoters)
	}
	switch {
	case c.SpareVoters == nil:
	case *c.SpareVoters > 0:
		text += fmt.Sprintf("; %d more may fail", *c.SpareVoters)
	case *c.SpareVoters == 0:
		text += "; no more may fail"
	default:
		text += "; too few of them work together"
	}
	if text == "" {
		return ""
	}
	return Plural(voters, "voter") + text
}

func storeText(st *api.StoreState) string {
	text := "no snapshot yet"
	if st.LastSnapshot != nil {
		text = "last snapshot " + st.LastSnapshot.UTC().Format(time.RFC3339)
	}
	if st.FallbackActive {
		text += ", using the Redis fallback"
	}
	text += map[string]string{"local": ", saving only to the disk", "none": ", no store takes snapshots"}[st.WritesTo]
	if st.PendingSegments > 0 {
		text += ", " + Plural(st.PendingSegments, "segment") + " waiting to be copied to KV"
	}
	return text
}

func healthText(stores []api.StoreHealth) (text string) {
	for _, store := range stores {
		health := "works"
		if !store.Healthy {
			health = "is failing"
		}
		text += fmt.Sprintf("; %s (%s) %s", store.Name, store.Role, health)
	}
	return text
}
