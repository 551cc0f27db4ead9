package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

type planCmd struct {
	Set      planSetCmd      `cmd:"" help:"Give a customer a plan."`
	Remove   planRemoveCmd   `cmd:"" help:"Take the plan away: the numbers under limits hold."`
	Block    planBlockCmd    `cmd:"" help:"Refuse everything to a customer."`
	Unblock  planUnblockCmd  `cmd:"" help:"Lift a block."`
	Override planOverrideCmd `cmd:"" help:"Give a customer a capacity or rate of their own."`
	Clear    planClearCmd    `cmd:"" help:"Remove a customer's plan, block and overrides."`
	Import   planImportCmd   `cmd:"" help:"Set many plans, blocks and overrides from a CSV file."`
	Show     planShowCmd     `cmd:"" help:"What a customer has."`
	List     planListCmd     `cmd:"" help:"All who have a plan, a block or an override."`
}

func (*planCmd) Help() string {
	return `Who has which plan, and who is blocked. A change holds on all nodes at once, and what was used stays used.

    openclaw-edge plan set org=acme scale
    openclaw-edge plan block org=acme "card declined"
    openclaw-edge plan override org=acme daily=250000`
}

// customerArg is who a plan is for.
type customerArg struct {
	Customer string `arg:"" help:"A key and its value, as in org=acme."`
}

func (c *customerArg) path() string { return "/-/plans/" + url.PathEscape(c.Customer) }

func (c *customerArg) put(s *session, method string, params url.Values) error {
	path := c.path()
	if len(params) > 0 {
		path += "?" + params.Encode()
	}
	return c.send(s, request{method: method, path: path})
}

// send makes a request about the customer, and shows what they have afterwards.
func (c *customerArg) send(s *session, r request) error {
	var got api.Customer
	status, body, err := s.do(r)
	if _, err := s.decode(status, body, err, &got); err != nil || s.json {
		return err
	}
	what := "has no plan"
	if got.Plan != "" {
		what = "has the plan " + name(got.Plan)
	}
	if got.Missing {
		what += ", which the config does not have any more"
	}
	if got.Blocked != "" {
		what += ", and is blocked: " + name(got.Blocked)
	}
	s.say("%s %s", name(got.Customer), what)
	if text := overridesText(&got); text != "" {
		s.say("overrides: %s", text)
	}
	s.sayNodes(got.Nodes)
	if len(got.IgnoredBy) > 0 {
		s.say("not on %s: upgrade these nodes", strings.Join(got.IgnoredBy, " "))
	}
	return nil
}

type planSetCmd struct {
	customerArg
	Plan string `arg:"" complete:"plans" help:"Name of a plan in the config."`
}

func (c *planSetCmd) Run(s *session) error {
	if strings.TrimSpace(c.Plan) == "" {
		return usageError{errors.New("the plan is empty; to take a plan away: openclaw-edge plan remove CUSTOMER")}
	}
	return c.put(s, "PUT", url.Values{"plan": {c.Plan}})
}

type planRemoveCmd struct{ customerArg }

func (c *planRemoveCmd) Run(s *session) error { return c.put(s, "PUT", url.Values{"plan": {""}}) }

type planBlockCmd struct {
	customerArg
	Reason []string `arg:"" help:"Why: the customer reads it with each refusal."`
}

func (c *planBlockCmd) Run(s *session) error {
	reason := strings.TrimSpace(strings.Join(c.Reason, " "))
	if reason == "" {
		return usageError{errors.New("a block needs a reason; to lift one: openclaw-edge plan unblock CUSTOMER")}
	}
	return c.put(s, "PUT", url.Values{"blocked": {reason}})
}

type planUnblockCmd struct{ customerArg }

func (c *planUnblockCmd) Run(s *session) error { return c.put(s, "PUT", url.Values{"blocked": {""}}) }

type planClearCmd struct{ customerArg }

func (c *planClearCmd) Run(s *session) error { return c.put(s, "DELETE", nil) }

type planShowCmd struct{ customerArg }

func (c *planShowCmd) Run(s *session) error { return c.put(s, "GET", nil) }

type planListCmd struct {
	Orphaned bool `help:"Only entries that name a key, plan or limit that the config no longer has. \"plan clear\" removes one."`
}

func (c *planListCmd) Run(s *session) error {
	filter, nobody := "", "nobody has a plan"
	if c.Orphaned {
		filter, nobody = "&orphaned=true", "no entry is orphaned"
	}
	var all []api.Customer
	for from, more := uint32(0), true; more; more = from > 0 {
		var page api.Customers
		if _, err := s.ask("GET", fmt.Sprint("/-/plans?from=", from, filter), &page); err != nil {
			return err
		}
		all, from = append(all, page.Customers...), page.Next
	}
	switch {
	case s.json:
	case len(all) == 0:
		s.say("%s", nobody)
	default:
		customerTable(s.out, all)
	}
	return nil
}

// customerTable has a column for overrides only if there are any.
func customerTable(w io.Writer, all []api.Customer) {
	header := "CUSTOMER|PLAN|CHANGED|BLOCKED"
	withOverrides := slices.ContainsFunc(all, func(c api.Customer) bool { return overridesText(&c) != "" })
	if withOverrides {
		header += "|OVERRIDES"
	}
	rows := make([][]string, len(all))
	for i, c := range all {
		changed := ""
		if c.Changed != nil {
			changed = c.Changed.Format(time.RFC3339)
		}
		if c.Missing {
			changed += " (the config has no such plan)"
		}
		rows[i] = []string{name(c.Customer), orDash(c.Plan), orDash(changed), orDash(c.Blocked)}
		if withOverrides {
			rows[i] = append(rows[i], cmp.Or(overridesText(&c), "-"))
		}
	}
	table(w, header, rows)
}

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return name(text)
}
