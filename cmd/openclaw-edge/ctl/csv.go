package ctl

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"strconv"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/tools"
)

// writesCSV reports whether a command supports -o csv.
func writesCSV(command any) bool {
	usage, isUsage := command.(*usageCmd)
	_, isList := command.(*planListCmd)
	return isList || isUsage && usage.All
}

// usageCSV has a column for each part of the key, named as "plan import" expects it, followed by
// api.UsageColumns. If the quota has a `then` setting, a last column holds it.
type usageCSV struct {
	hasRows, hasThen bool
	cells            []string
	starts, resets   timeColumn
	text             bytes.Buffer
	out              *csv.Writer // to text
}

func (c *usageCSV) row(keys []string, u *api.Used) []byte {
	if !c.hasRows {
		c.hasRows, c.hasThen = true, u.Then != ""
	}
	parts := max(1, len(keys))
	texts := api.Values(u.Key, parts)
	if texts == nil { // the key was hashed as a whole, so it cannot be split
		texts = append([]string{u.Key}, make([]string, parts-1)...)
	}
	for i, text := range texts {
		if text != api.NoValue {
			texts[i] = tools.QuoteInvisible(text)
		}
	}
	if u.Window == "lifetime" {
		u.ResetsAt = nil
	}
	return c.line(append(texts, u.Limit, u.Plan), u.Then,
		number(u.Used), number(u.Reserved), strconv.FormatInt(u.Remaining, 10), number(u.Capacity), number(u.ToppedUp),
		u.Window, c.starts.cell(u.StartsAt), c.resets.cell(u.ResetsAt),
		strconv.FormatBool(u.Unlimited), strconv.FormatBool(u.Blocked), strconv.FormatBool(u.LockedForMS > 0))
}

// line encodes a row. It escapes texts and then, which users have chosen.
func (c *usageCSV) line(texts []string, then string, others ...string) []byte {
	c.cells = c.cells[:0]
	for _, text := range texts {
		if text == api.NoValue { // many CSV readers reject a NUL byte
			text = ""
		}
		c.cells = append(c.cells, api.EscapeCell(text))
	}
	c.cells = append(c.cells, others...)
	if c.hasThen {
		c.cells = append(c.cells, api.EscapeCell(then))
	}
	if c.out == nil {
		c.out = csv.NewWriter(&c.text)
	}
	c.text.Reset()
	_ = c.out.Write(c.cells) // writes to memory cannot fail
	c.out.Flush()
	return c.text.Bytes()
}

func (c *usageCSV) write(out *bufio.Writer, all *api.UsagePage, rows *sortedRows) error {
	keys := all.Keys
	if len(keys) == 0 { // a global limit
		keys = []string{"key"}
	}
	_, _ = out.Write(c.line(keys, "then", api.UsageColumns()...))
	for text := range rows.texts {
		_, _ = out.Write(text)
	}
	return nil
}

// timeColumn remembers the text of its last time, because the rows of an export share their window.
type timeColumn struct {
	last time.Time
	text string
}

func (c *timeColumn) cell(t *time.Time) string {
	if t == nil {
		return ""
	}
	if c.text == "" || !t.Equal(c.last) {
		c.last, c.text = *t, t.UTC().Format(time.RFC3339)
	}
	return c.text
}
