package ctl

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

type usageCmd struct {
	Keys   []string `arg:"" optional:"" help:"One or more keys as NAME=VALUE, such as org=acme."`
	Window string   `enum:"current,previous" placeholder:"current|previous" help:"Quota window to show: current, or previous for the last completed window (default current)."`
	All    bool     `help:"List all customers who have used the limit. Requires --limit and the operator token."`
	Limit  string   `complete:"limits" placeholder:"NAME" help:"With --all, the limit to list."`

	Partial bool `help:"With --all, export even if the node may lack data, such as that of an unreachable member."`
}

func (*usageCmd) Help() string {
	return `Shows the used and remaining tokens and the reset time of every limit that the given keys identify, and why requests are denied, if they
are. With --all, lists every customer of one limit as a table, JSON or CSV.`
}

func (*usageCmd) Examples() string {
	return `openclaw-edge usage org=acme user=ann
openclaw-edge usage org=acme --window previous

# Export last month's usage for billing.
openclaw-edge usage --all --limit monthly --window previous -o csv > usage.csv`
}

func (c *usageCmd) Run(s *session) error {
	query := url.Values{}
	if c.Window == "previous" {
		query.Set("window", c.Window)
	}
	switch {
	case c.All && len(c.Keys) > 0:
		return usageError{errors.New("specify either a customer or --all, not both")}
	case c.All && c.Limit == "":
		return usageError{errors.New(`--all requires --limit NAME; run "openclaw-edge limits" to list the names`)}
	case c.All:
		query.Set("limit", c.Limit)
		if c.Partial {
			query.Set("partial", "true")
		}
		return s.meant(exportUsage(s, query), c.Limit, s.limitNames)
	case len(c.Keys) == 0:
		return usageError{errors.New("specify a customer, such as org=acme, or use --all --limit NAME")}
	case c.Partial:
		return usageError{errors.New("--partial requires --all")}
	case c.Limit != "":
		return usageError{errors.New("--limit requires --all")}
	}
	for _, word := range c.Keys {
		key, value, ok := strings.Cut(word, "=")
		if !ok || key == "" || value == "" {
			return usageError{errors.New("invalid key: expected NAME=VALUE, such as org=acme")}
		}
		query.Add(key, value)
	}
	var got api.Usage
	if _, err := s.ask("GET", "/v1/usage?"+query.Encode(), &got); err != nil || s.json {
		return err
	}
	blocked := false
	for _, customer := range got.Customers {
		blocked = blocked || customer.Blocked != "" || customer.BlockedBy != ""
		if customer.Blocked != "" {
			s.say("%s is %s", name(customer.Customer), blockText(&customer))
		}
		s.sayBlockedBy(&customer)
		s.warnReadAs(customer.ReadAs)
	}
	switch {
	case len(got.Limits) > 0:
		usageTable(s.out, got.Limits, c.Window == "previous")
		showBalances(s, &got)
	case c.Window == "previous":
		s.say("no previous window for this customer: it is kept only for quotas with a window between one day and one year")
	default:
		s.say("no limit uses only these keys; add the remaining keys of the limit, such as org=acme user=ann")
	}
	if got.Why != "" && !blocked {
		s.say("denied: %s", got.Why)
	}
	return nil
}

const usageHeader = "LIMIT|KEY|USED|RESERVED|LEFT|TOTAL|PLAN|"

func usageTable(w io.Writer, usage []api.Used, previous bool) {
	rows := make([][]string, len(usage))
	for i := range usage {
		rows[i] = usageCells(&usage[i], previous)
	}
	table(w, usageHeader, rows)
}

func usageCells(u *api.Used, previous bool) []string {
	when := refills(u.RefillRate, &u.Quota)
	if previous {
		when = strings.Replace(when, "resets", "ended", 1)
	}
	left, total := strconv.FormatInt(u.Remaining, 10), number(u.Capacity+u.ToppedUp)
	if u.Unlimited {
		left, total = "unlimited", "unlimited"
	}
	return []string{name(u.Limit), name(u.Key), number(u.Used), number(u.Reserved), left, total, orDash(u.Plan), when + standing(u)}
}

// standing returns notes on a key that its figures do not show, such as an override, a debt or a
// lockout. Each note starts with a comma.
func standing(u *api.Used) (text string) {
	if u.CapacityFrom == "override" {
		text += ", capacity overridden"
	} else if u.OverrideUntil != nil {
		text += ", refill rate overridden"
	}
	if u.OverrideUntil != nil {
		text += " until " + u.OverrideUntil.Format(time.RFC3339)
	}
	if u.Debt > 0 {
		text += ", in debt by " + number(u.Debt)
	}
	if u.LockedForMS > 0 {
		text += ", locked out for " + span(float64(u.LockedForMS))
	}
	if u.LockoutStep > 0 {
		text += fmt.Sprintf(", lockout step %d (next: %s)", u.LockoutStep, span(float64(u.NextLockoutMS)))
	}
	if u.Blocked {
		text += ", blocked"
	}
	if u.Next != nil && u.Next.Reason == api.ReasonUndecided {
		text += ", denied because this node reaches no leader"
	}
	text += map[string]string{"never": ", does not apply to this customer", "sometimes": ", applies only to some requests"}[u.Applies]
	if u.Then != "" {
		text += ", then " + name(u.Then)
	}
	return text
}
