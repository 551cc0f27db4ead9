package ctl

import (
	"encoding/csv"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
)

// writeUsageCSV writes a column for each part of the key, named as "plan import" expects it, and then api.UsageColumns.
func writeUsageCSV(w io.Writer, keys []string, rows []usageRow) error {
	out := csv.NewWriter(w)
	if len(keys) == 0 { // a global limit
		keys = []string{"key"}
	}
	write := func(texts []string, others ...string) {
		for i, text := range texts {
			texts[i] = api.EscapeCell(text)
		}
		_ = out.Write(append(texts, others...)) // Error reports it
	}
	write(slices.Clone(keys), api.UsageColumns()...)
	for _, row := range rows {
		u := row.used
		texts := api.Values(u.Key, len(keys))
		if texts == nil { // hashed as a whole
			texts = append([]string{u.Key}, make([]string, len(keys)-1)...)
		}
		if u.Window == "lifetime" {
			u.ResetsAt = nil
		}
		write(append(texts, u.Limit, u.Plan), number(u.Used), number(u.Reserved), strconv.FormatInt(u.Remaining, 10), number(u.Capacity), number(u.ToppedUp), u.Window,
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
