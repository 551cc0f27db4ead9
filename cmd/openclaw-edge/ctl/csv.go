package ctl

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/plan"
)

// writesCSV reports whether a command supports -o csv.
func writesCSV(command any) bool {
	usage, isUsage := command.(*usageCmd)
	_, isList := command.(*planListCmd)
	return isList || isUsage && usage.All
}

// writePlansCSV writes customers, sorted by name, as "plan import" reads them.
func writePlansCSV(s *session, all []api.Customer) error {
	slices.SortFunc(all, func(a, b api.Customer) int { return strings.Compare(a.Customer, b.Customer) })
	if slices.ContainsFunc(all, func(c api.Customer) bool { return c.Orphaned }) {
		s.warn(`some entries have a key, plan or limit that is not in the config, and can be imported only where it exists; see "openclaw-edge plan list --orphaned"`)
	}
	return plan.WriteCSV(s.out, all)
}

// usageCSV has a column for each part of the key, named as "plan import" expects it, followed by api.UsageColumns. If the quota has a `then`
// setting, a last column holds it.
type usageCSV struct {
	hasRows, hasThen bool
	text             bytes.Buffer
	out              *csv.Writer // to text
}

func (c *usageCSV) row(keys []string, u *api.Used) string {
	if !c.hasRows {
		c.hasRows, c.hasThen = true, u.Then != ""
	}
	parts := max(1, len(keys))
	texts := api.Values(u.Key, parts)
	if texts == nil { // the key was hashed as a whole, so it cannot be split
		texts = append([]string{u.Key}, make([]string, parts-1)...)
	}
	if u.Window == "lifetime" {
		u.ResetsAt = nil
	}
	return c.line(append(texts, u.Limit, u.Plan), u.Then, number(u.Used), number(u.Reserved), strconv.FormatInt(u.Remaining, 10), number(u.Capacity), number(u.ToppedUp),
		u.Window, timeCell(u.StartsAt), timeCell(u.ResetsAt), strconv.FormatBool(u.Unlimited), strconv.FormatBool(u.Blocked), strconv.FormatBool(u.LockedForMS > 0))
}

// line encodes a row. It escapes texts and then, which users have chosen.
func (c *usageCSV) line(texts []string, then string, others ...string) string {
	if c.hasThen {
		others = append(others, api.EscapeCell(then))
	}
	for i, text := range texts {
		if text == api.NoValue { // many CSV readers reject a NUL byte
			text = ""
		}
		texts[i] = api.EscapeCell(text)
	}
	if c.out == nil {
		c.out = csv.NewWriter(&c.text)
	}
	c.text.Reset()
	_ = c.out.Write(append(texts, others...)) // writes to memory cannot fail
	c.out.Flush()
	return c.text.String()
}

func (c *usageCSV) write(out *bufio.Writer, all *api.UsagePage, rows *sortedRows) error {
	keys := slices.Clone(all.Keys)
	if len(keys) == 0 { // a global limit
		keys = []string{"key"}
	}
	_, _ = out.WriteString(c.line(keys, "then", api.UsageColumns()...))
	return rows.each(func(text []byte) { _, _ = out.Write(text) })
}

func timeCell(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
