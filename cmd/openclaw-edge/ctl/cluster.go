package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

type limitsCmd struct{}

func (*limitsCmd) Help() string {
	return `For each limit, the table shows the capacity, the refill rate or window, the key source for proxy requests, and the partition
policy, which is "strict" for a strict limit. DRIFT marks a limit that differs from this node's config file. The lines below the table
have the other settings, such as shadow mode, conditions and lockouts.`
}

func (*limitsCmd) Examples() string {
	return `openclaw-edge limits`
}

func (*limitsCmd) Run(s *session) error {
	var body api.Limits
	if _, err := s.ask("GET", "/v1/limits", &body); err != nil || s.json {
		return err
	}
	var rows [][]string
	for _, l := range body.Limits {
		key, backup, drift := "-", "-", "-"
		if l.Key != "" {
			key = name(l.Key)
		}
		if b := l.Backup; b != nil {
			backup = number(b.Capacity) + ", " + rate(b.RefillRate)
		}
		if l.Drift {
			drift = "differs from this node's file"
		}
		back := rate(l.RefillRate)
		switch {
		case l.InFlight:
			back = "concurrency limit"
		case l.Sliding:
			back = "sliding window of " + windowLength(l.Window)
		case l.Window == "lifetime":
			back = "never resets"
		case l.Window != "":
			back = "resets every " + l.Window
			if l.Starts > 0 {
				back += fmt.Sprintf(" on day %d", l.Starts)
			}
		}
		if l.Counts != "" {
			back += ", counts " + l.Counts
		}
		policy := l.OnPartition
		if l.Strict {
			policy = "strict"
		}
		rows = append(rows, []string{name(l.Name), capacityText(l.Capacity, l.Unlimited), back, key, policy, backup, fmt.Sprint(l.MaxBuckets), drift})
	}
	table(s.out, "LIMIT|CAPACITY|REFILL|KEY|ON PARTITION|BACKUP|MAX BUCKETS|DRIFT", rows)
	for i := range body.Limits {
		if more := otherSettings(&body.Limits[i]); more != nil {
			s.say("limit %s: %s", name(body.Limits[i].Name), strings.Join(more, "; "))
		}
	}
	for _, group := range slices.Sorted(maps.Keys(body.Groups)) {
		s.say("group %s: %s", group, strings.Join(body.Groups[group], ", "))
	}
	for _, plan := range body.Plans {
		var numbers []string
		for _, l := range plan.Limits {
			numbers = append(numbers, fmt.Sprintf("%s %s", l.Limit, capacityText(l.Capacity, l.Unlimited)))
			if l.RefillRate > 0 {
				numbers[len(numbers)-1] += " and " + rate(l.RefillRate)
			}
		}
		s.say("plan %s: %s", plan.Name, strings.Join(numbers, ", "))
	}
	s.say("version %d", body.Version)
	return nil
}

func capacityText(capacity float64, unlimited bool) string {
	if unlimited {
		return "unlimited"
	}
	return number(capacity)
}

// otherSettings describes the settings of a limit that the table has no column for.
func otherSettings(l *api.Limit) (all []string) {
	add := func(set bool, format string, args ...any) {
		if set {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	var thresholds []string
	for _, share := range l.WarnAtAll {
		thresholds = append(thresholds, number(share*100)+"%")
	}
	add(l.Then != "", "then spends %s", l.Then)
	add(l.Shadow, "shadow mode, denies only blocked customers")
	add(l.When != nil, "applies when %s", strings.Join(l.When, ", or "))
	add(l.Unless != nil, "skipped when %s", strings.Join(l.Unless, ", or "))
	add(l.CountWhen != "", "counts only %s", l.CountWhen)
	add(l.Exempt != nil, "exempts %s", strings.Trim(fmt.Sprint(l.Exempt), "[]"))
	add(l.LockoutSeconds > 0, "lockout %s", cmp.Or(lockouts(l.LockoutStepsSeconds), span(l.LockoutSeconds*1000)))
	add(l.SizedBy != "", "sized by the %s", l.SizedBy)
	add(l.TimeZone != "", "time zone %s", l.TimeZone)
	add(thresholds != nil, "warns at %s", strings.Join(thresholds, ", "))
	add(l.WarnBelow > 0, "warns below %s", number(float64(l.WarnBelow)))
	return all
}

// lockouts lists the durations of a key's lockouts.
func lockouts(seconds []float64) string {
	steps := make([]string, len(seconds))
	for i, s := range seconds {
		steps[i] = span(s * 1000)
	}
	return strings.Join(steps, ", then ")
}

type healthCmd struct {
	Ready bool `help:"Check readiness. If the node is not ready, print the reason and exit with code 1."`
}

func (*healthCmd) Help() string {
	return `Use it as a probe in containers that have no curl. It calls GET /healthz, or GET /readyz with --ready. The TLS certificate of a
node on a loopback address is not verified.`
}

func (*healthCmd) Examples() string {
	return `openclaw-edge health --ready`
}

func (c *healthCmd) Run(s *session) error {
	s.trustThisMachine()
	path := "/healthz"
	if c.Ready {
		path = "/readyz"
	}
	var body struct {
		Status string `json:"status"`
	}
	if _, err := s.ask("GET", path, &body); err != nil {
		return err
	}
	s.say("%s", body.Status)
	return nil
}

type membersCmd struct{}

func (*membersCmd) Help() string {
	return `The table shows the cluster as the queried node sees it. LAG is the age of the oldest change that a member has not acknowledged.
CLOCK SKEW is how far the member's clock is ahead. STATE is "stopped" for a member that has shut down and is expected back.
If the cluster has strict limits, STATE also shows a disk that is slow or failing.

Below the table are the refill speed of each partition policy on this node (0% means that refill has stopped) and the time of the last snapshot.
If the cluster has strict limits and this node reaches their Raft leader, its name is shown too.`
}

func (*membersCmd) Examples() string {
	return `openclaw-edge members
openclaw-edge members --addr edge-2:8080 -o json`
}

func storeText(st *api.StoreState) string {
	text := "no snapshot yet"
	if st.LastSnapshot != nil {
		text = "last snapshot " + st.LastSnapshot.UTC().Format(time.RFC3339)
	}
	if st.FallbackActive {
		text += ", using the Redis fallback"
	}
	if st.PendingSegments > 0 {
		text += ", " + Plural(st.PendingSegments, "segment") + " waiting to be copied to KV"
	}
	return text
}

// votersText compares the number of voters with gossip.voters.
func votersText(c *api.Cluster) string {
	voters := 0
	for _, m := range c.Members {
		if m.Voter {
			voters++
		}
	}
	text := fmt.Sprintf("%s; gossip.voters is %d", Plural(voters, "voter"), c.WantedVoters)
	switch {
	case voters < c.WantedVoters:
		return text + ", so the cluster has fewer voters than it should: start more nodes, or lower the setting"
	case voters > c.WantedVoters:
		return text + ", so the cluster has more voters than it needs"
	}
	return text
}

// otherVotersSettings describes the running members whose gossip.voters differs from that of the queried node, unless that node never votes.
func otherVotersSettings(c *api.Cluster) (others []string) {
	for _, m := range c.Members {
		switch {
		case m.Node == c.Node && m.NeverVotes:
			return nil
		case m.State != "alive" || m.NeverVotes || m.WantedVoters == c.WantedVoters:
		case m.WantedVoters == 0:
			others = append(others, "not set on "+name(m.Node))
		default:
			others = append(others, fmt.Sprintf("%d on %s", m.WantedVoters, name(m.Node)))
		}
	}
	return others
}

// diskAdvice has a format with the member's name for each value of api.Member.Disk.
var diskAdvice = map[string]string{
	"slow":    "the disk of %s takes a second or more to sync; repair it before you stop another voter, or strict requests may time out",
	"failing": "the disk of %s is full, broken or too slow to respond, so that node does not vote on strict limits; repair it before you stop another voter",
}

func (*membersCmd) Run(s *session) error {
	var c api.Cluster
	if _, err := s.ask("GET", "/v1/cluster", &c); err != nil || s.json {
		return err
	}
	var rows [][]string
	for _, m := range c.Members {
		row := []string{name(m.Node), name(m.Region), m.State, span(m.LagMS), span(m.RTTMS), span(m.ClockSkewMS)}
		if m.Node == c.Node {
			row = []string{name(m.Node), name(m.Region), m.State, "-", "-", "-"} // that we asked
		}
		if m.Stopped {
			row[2] = "stopped"
		}
		if m.NeverVotes {
			row[2] += " (never votes)"
		} else if !m.Voter && slices.ContainsFunc(c.Members, func(o api.Member) bool { return o.Voter }) { // older nodes report no voters
			row[2] += " (no vote)"
		}
		if m.Disk != "" {
			row[2] += " (" + name(m.Disk) + " disk)"
		}
		rows = append(rows, row)
	}
	table(s.out, "NODE|REGION|STATE|LAG|ROUND TRIP|CLOCK SKEW", rows)
	if c.WantedVoters > 0 {
		s.say("%s", votersText(&c))
	}
	if others := otherVotersSettings(&c); len(others) > 0 {
		s.say("gossip.voters differs: %s; set the same number on all nodes", strings.Join(others, ", "))
	}
	if c.Coordinator != "" {
		s.say("leader of strict limits: %s", name(c.Coordinator))
	}
	if c.StrictUnavailable != "" {
		s.say("%s", c.StrictUnavailable)
	}
	for _, m := range c.Members {
		if advice := diskAdvice[m.Disk]; advice != "" {
			s.say(advice, name(m.Node))
		}
	}
	fit := "ready"
	if !c.Ready {
		fit = "not ready"
		var why *problem
		if _, _, err := s.call("GET", "/readyz"); errors.As(err, &why) {
			fit += ": " + why.detail
		}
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
	s.say("store: %s", storeText(&c.Store))
	if old := older(c.Members); len(old) > 0 {
		s.say("older release on %s: upgrade these nodes before you use settings that their release does not support", strings.Join(old, ", "))
	}
	return nil
}

// older is the nodes that run an older release than others do.
func older(members []api.Member) (names []string) {
	newest := 0
	for _, m := range members {
		newest = max(newest, m.Version)
	}
	for _, m := range members {
		if m.Version < newest && m.State == "alive" {
			names = append(names, name(m.Node))
		}
	}
	return names
}
