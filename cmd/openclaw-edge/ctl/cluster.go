package ctl

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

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
	const mostExempt = 20
	add(l.Exempt != nil, "exempts %s", strings.Trim(fmt.Sprint(l.Exempt[:min(mostExempt, len(l.Exempt))]), "[]"))
	add(len(l.Exempt) > mostExempt, "exempts %d more, which -o json lists", len(l.Exempt)-mostExempt)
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
