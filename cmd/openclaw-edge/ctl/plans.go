package ctl

import (
	"cmp"
	"errors"
	"io"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/tools"
)

type planCmd struct {
	Set      planSetCmd      `cmd:"" help:"Assign a plan to a customer."`
	Remove   planRemoveCmd   `cmd:"" help:"Remove a customer's plan, so that the default limits apply."`
	Block    planBlockCmd    `cmd:"" help:"Deny all requests from a customer or a network."`
	Unblock  planUnblockCmd  `cmd:"" help:"Unblock a customer or a network."`
	Override planOverrideCmd `cmd:"" help:"Override a capacity or refill rate for one customer."`
	Clear    planClearCmd    `cmd:"" help:"Remove a customer's plan, block and overrides."`
	Import   planImportCmd   `cmd:"" help:"Import plans, blocks and overrides from a CSV file."`
	Show     planShowCmd     `cmd:"" help:"Show a customer's plan, block and overrides."`
	List     planListCmd     `cmd:"" help:"List customers that have a plan, block or override."`
}

func (*planCmd) Help() string {
	return `Changes apply to all nodes and do not reset usage.`
}

func (*planCmd) Examples() string {
	return `openclaw-edge plan set org=acme pro
openclaw-edge plan block org=acme "card declined"
openclaw-edge plan override org=acme daily=250000`
}

// customerArg is the argument that names the customer of a plan command.
type customerArg struct {
	Customer string `arg:"" help:"Customer as KEY=VALUE, such as org=acme."`
}

func (c *customerArg) path() string { return "/-/plans/" + url.PathEscape(c.Customer) }

func (c *customerArg) put(s *session, method string, params url.Values) error {
	path := c.path()
	if len(params) > 0 {
		path += "?" + params.Encode()
	}
	return c.send(s, request{method: method, path: path})
}

// send sends a request about the customer, and prints the resulting plan, block and overrides.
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
		what += ", which is no longer in the config"
	}
	if got.Blocked != "" {
		what += ", and is " + blockText(&got)
	}
	s.say("%s %s", name(got.Customer), what)
	for _, entry := range got.AlsoWritten {
		s.say("the same change applies to %s, which another limit counts as this customer", name(entry))
	}
	s.sayBlockedBy(&got)
	if text := overridesText(&got); text != "" {
		s.say("overrides: %s", text)
	}
	s.sayNodes(got.Nodes)
	if got.KeptBlock {
		s.warn("the existing block lasts longer, so it stays; to shorten it, add --replace")
	}
	s.warnReadAs(got.ReadAs)
	return nil
}

// blockText describes the reason and expiry of a block on the customer itself, as opposed to a
// block on a network that contains it.
func blockText(c *api.Customer) string {
	if c.BlockedUntil != nil {
		return "blocked until " + c.BlockedUntil.Format(time.RFC3339) + ": " + name(c.Blocked)
	}
	return "blocked: " + name(c.Blocked)
}

// prefixLength returns the prefix length in a customer such as ip=203.0.113.0/24. A value without
// one is a single IPv4 address.
func prefixLength(customer string) int {
	_, value, _ := strings.Cut(customer, "=")
	if network, err := netip.ParsePrefix(value); err == nil {
		return network.Bits()
	}
	return 32
}

// sayBlockedBy names the blocked network that contains a customer, if there is one.
func (s *session) sayBlockedBy(c *api.Customer) {
	switch {
	case c.BlockedBy == "":
	case prefixLength(c.BlockedBy) > prefixLength(c.Customer):
		s.say("the address is in %s, a blocked part of %s", name(c.BlockedBy), name(c.Customer))
	default:
		s.say("%s is in the blocked network %s", name(c.Customer), name(c.BlockedBy))
	}
}

type planSetCmd struct {
	customerArg
	Plan string `arg:"" complete:"plans" help:"Name of a plan in the config."`
	confirmFlag
}

func (*planSetCmd) Examples() string {
	return `openclaw-edge plan set org=acme pro`
}

func (c *planSetCmd) Run(s *session) error {
	s.confirm = c.Confirm
	if strings.TrimSpace(c.Plan) == "" {
		return usageError{errors.New("the plan name is empty; to remove a plan, run: openclaw-edge plan remove CUSTOMER")}
	}
	return c.put(s, "PUT", url.Values{"plan": {c.Plan}})
}

type planRemoveCmd struct {
	customerArg
	confirmFlag
}

func (*planRemoveCmd) Examples() string {
	return `openclaw-edge plan remove org=acme`
}

func (c *planRemoveCmd) Run(s *session) error {
	s.confirm = c.Confirm
	return c.put(s, "PUT", url.Values{"plan": {""}})
}

type planBlockCmd struct {
	customerArg
	Reason []string `arg:"" help:"Reason for the block. Denied responses do not show it."`
	For    *string  `placeholder:"DURATION" help:"End the block after this long, such as 30m, 24h or 7d."`
	Until  *string  `placeholder:"TIME" help:"End the block at this time, such as 2030-01-31T18:00:00Z."`
	replaceFlag
	confirmFlag
}

func (*planBlockCmd) Help() string {
	return `Without --for or --until, the block lasts until you lift it. A new block replaces the customer's previous one, unless that
lasts longer and --replace is not given.
For a key that is the client's address, the customer can be a network in CIDR notation.`
}

func (*planBlockCmd) Examples() string {
	return `openclaw-edge plan block org=acme "card declined"
openclaw-edge plan block ip=203.0.113.0/24 abuse --for 24h`
}

func (c *planBlockCmd) Run(s *session) error {
	s.confirm = c.Confirm
	reason := strings.TrimSpace(strings.Join(c.Reason, " "))
	if reason == "" {
		return usageError{errors.New("a block needs a reason; to remove a block, run: openclaw-edge plan unblock CUSTOMER")}
	}
	if c.For != nil && c.Until != nil {
		return usageError{errors.New("--for and --until are mutually exclusive; use only one of them")}
	}
	params := url.Values{"blocked": {reason}}
	if c.For != nil {
		params.Set("blocked_for", *c.For)
	}
	if c.Until != nil {
		params.Set("blocked_until", *c.Until)
	}
	return c.send(s, request{method: "PUT", path: c.addTo(c.path() + "?" + params.Encode())})
}

type planUnblockCmd struct {
	customerArg
	confirmFlag
}

func (*planUnblockCmd) Examples() string {
	return `openclaw-edge plan unblock org=acme`
}

func (c *planUnblockCmd) Run(s *session) error {
	s.confirm = c.Confirm
	return c.put(s, "PUT", url.Values{"blocked": {""}})
}

type planClearCmd struct {
	customerArg
	confirmFlag
}

func (*planClearCmd) Examples() string {
	return `openclaw-edge plan clear org=acme`
}

func (c *planClearCmd) Run(s *session) error {
	s.confirm = c.Confirm
	return c.put(s, "DELETE", nil)
}

type planShowCmd struct{ customerArg }

func (*planShowCmd) Examples() string {
	return `openclaw-edge plan show org=acme`
}

func (c *planShowCmd) Run(s *session) error { return c.put(s, "GET", nil) }

type planListCmd struct {
	Orphaned bool `help:"List only entries whose key, plan, limit or prefix length is no longer in the config. Remove them with \"openclaw-edge plan clear\"."`
	Partial  bool `help:"List even if the node may lack data, such as that of an unreachable member."`
}

func (*planListCmd) Examples() string {
	return `openclaw-edge plan list
openclaw-edge plan list --orphaned

# Write a file that "plan import" reads.
openclaw-edge plan list -o csv > plans.csv`
}

func (c *planListCmd) Run(s *session) error {
	filter, nobody := "", "no customer has a plan, block or override"
	if c.Orphaned {
		filter, nobody = "&orphaned=true", "no orphaned entries"
	}
	if c.Partial {
		filter += "&partial=true"
	}
	var rows sortedRows
	var asCSV tools.PlanEncoder
	var asTable customerTable
	hasOrphans := false
	s.allowCatchUp()
	for from, more := uint32(0), true; more; more = from > 0 {
		page, err := fetchCustomers(s, from, filter)
		if err != nil {
			return err
		}
		for i := range page.Customers {
			customer := &page.Customers[i]
			switch {
			case s.csv:
				rows.add(customer.Customer, asCSV.Encode(customer))
				hasOrphans = hasOrphans || customer.Orphaned
			case !s.json:
				rows.add(rows.nextKey(), asTable.row(customer))
			}
		}
		from = page.Next
	}
	switch {
	case s.csv:
		if hasOrphans {
			s.warn(`some entries have a key, plan or limit that is not in the config, and can be imported only where it exists; see "openclaw-edge plan list --orphaned"`)
		}
		return asCSV.Write(s.out, rows.texts)
	case rows.count == 0:
		s.say("%s", nobody)
		return nil
	}
	return asTable.write(s.out, &rows)
}

// customerTable has the columns for expiries and overrides only if a customer has any.
type customerTable struct {
	table                     longTable
	hasExpiries, hasOverrides bool
}

func (t *customerTable) row(c *api.Customer) []byte {
	changed, until := "", "-"
	if c.Changed != nil {
		changed = c.Changed.Format(time.RFC3339)
	}
	if c.Missing {
		changed += " (plan is not in the config)"
	}
	if c.BlockedUntil != nil {
		until = c.BlockedUntil.Format(time.RFC3339)
		t.hasExpiries = true
	}
	overrides := overridesText(c)
	t.hasOverrides = t.hasOverrides || overrides != ""
	return t.table.row(name(c.Customer), orDash(c.Plan), orDash(changed), orDash(c.Blocked), until, cmp.Or(overrides, "-"))
}

func (t *customerTable) write(w io.Writer, rows *sortedRows) error {
	until, overrides := hiddenColumn, hiddenColumn
	if t.hasExpiries {
		until = "UNTIL"
	}
	if t.hasOverrides {
		overrides = "OVERRIDES"
	}
	return t.table.write(w, "CUSTOMER|PLAN|CHANGED|BLOCKED|"+until+"|"+overrides, rows)
}

func orDash(text string) string {
	if text == "" {
		return "-"
	}
	return name(text)
}
