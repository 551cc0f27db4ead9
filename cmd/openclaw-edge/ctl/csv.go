package ctl

import (
	"encoding/csv"
	"io"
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

// writeUsageCSV writes a column for each part of the key, named as "plan import" expects it, followed by api.UsageColumns. If the quota has a `then`
// setting, a last column holds it.
func writeUsageCSV(w io.Writer, keys []string, rows []usageRow) error {
	out := csv.NewWriter(w)
	if len(keys) == 0 { // a global limit
		keys = []string{"key"}
	}
	write := func(texts []string, then string, others ...string) {
		if len(rows) > 0 && rows[0].used.Then != "" {
			others = append(others, api.EscapeCell(then))
		}
		for i, text := range texts {
			if text == api.NoValue { // many CSV readers reject a NUL byte
				text = ""
			}
			texts[i] = api.EscapeCell(text)
		}
		_ = out.Write(append(texts, others...)) // out.Error reports a failed write below
	}
	write(slices.Clone(keys), "then", api.UsageColumns()...)
	for _, row := range rows {
		u := row.used
		texts := api.Values(u.Key, len(keys))
		if texts == nil { // the key was hashed as a whole, so it cannot be split
			texts = append([]string{u.Key}, make([]string, len(keys)-1)...)
		}
		if u.Window == "lifetime" {
			u.ResetsAt = nil
		}
		write(append(texts, u.Limit, u.Plan), u.Then, number(u.Used), number(u.Reserved), strconv.FormatInt(u.Remaining, 10), number(u.Capacity), number(u.ToppedUp), u.Window,
			timeCell(u.StartsAt), timeCell(u.ResetsAt), strconv.FormatBool(u.Unlimited), strconv.FormatBool(u.Blocked), strconv.FormatBool(u.LockedForMS > 0))
	}
	out.Flush()
	return out.Error()
}

func timeCell(t *time.Time) string {
	if t == nil {
		return ""
	}
	return t.UTC().Format(time.RFC3339)
}
