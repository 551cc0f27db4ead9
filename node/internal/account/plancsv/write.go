package plancsv

import (
	"cmp"
	"encoding/csv"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

// Write writes customers as CSV in a form from which Read recovers their plans, blocks and overrides. Values that are not set become empty cells.
func Write(w io.Writer, customers []api.Customer) error {
	header := []string{"customer", "plan", "blocked", "blocked_until"}
	columns := map[string]int{}
	for i := range customers {
		eachOverrideCell(&customers[i], func(column, _ string) { columns[column] = 0 })
	}
	for _, column := range slices.Sorted(maps.Keys(columns)) {
		columns[column], header = len(header), append(header, column)
	}
	out := csv.NewWriter(w)
	write := func(cells []string) {
		for i, cell := range cells {
			cells[i] = api.EscapeCell(cell)
		}
		_ = out.Write(cells) // a failure is reported by out.Error at the end
	}
	write(header)
	row := make([]string, len(header))
	for i := range customers {
		c := &customers[i]
		key, value, _ := strings.Cut(c.Customer, "=")
		if c.Hashed { // without the prefix, a cluster that does not know the customer would read the hash as a secret key
			value = "sha256:" + value
		}
		clear(row)
		row[0] = key + "=" + sheet.Quote(value, sheet.IsPlainID)
		row[1] = c.Plan
		row[2] = sheet.Quote(c.Blocked, isNote)
		if c.BlockedUntil != nil {
			row[3] = c.BlockedUntil.UTC().Format(time.RFC3339Nano)
		}
		eachOverrideCell(c, func(column, cell string) { row[columns[column]] = cell })
		write(row)
	}
	out.Flush()
	return out.Error()
}

// eachOverrideCell calls visit with the column name and the cell for each number in a customer's overrides. A capacity column is always
// named LIMIT.capacity, because a limit may have the same name as a key or another column.
func eachOverrideCell(c *api.Customer, visit func(column, cell string)) {
	for _, o := range c.Overrides {
		until := ""
		if o.Until != nil {
			until = " until " + o.Until.UTC().Format(time.RFC3339Nano)
		}
		if o.Unlimited {
			visit(o.Limit+".capacity", "unlimited"+until)
		} else if o.Capacity > 0 || o.ZeroCapacity {
			visit(o.Limit+".capacity", strconv.FormatFloat(o.Capacity, 'f', -1, 64)+until)
		}
		if o.RefillRate > 0 {
			visit(o.Limit+".refill_rate", rateCell(o.RefillRate)+until)
		}
	}
}

// rateCell formats a rate that the API reports in tokens per second. The result always has a unit, so that a spreadsheet does not reformat
// it as a number.
func rateCell(perSecond float64) string {
	number, unit, _ := strings.Cut(exactRate(perSecond), "/")
	if sheet.IsAmbiguous(number) {
		number += "0"
	}
	return number + "/" + cmp.Or(unit, "s")
}

// exactRate returns the rate in config syntax whose floating-point value is perSecond.
func exactRate(perSecond float64) string {
	// The convergents of the continued fraction find rates such as 5/7m.
	tokens := 1.0
	seconds := 0.0
	lastTokens := 0.0
	lastSeconds := 1.0
	for x := perSecond; ; x = 1 / (x - math.Floor(x)) {
		tokens, lastTokens = math.Floor(x)*tokens+lastTokens, tokens
		seconds, lastSeconds = math.Floor(x)*seconds+lastSeconds, seconds
		if tokens > 1e12 || seconds > 1e8 {
			break
		}
		if r, err := crdt.RateOf(uint64(tokens), time.Duration(seconds)*time.Second); err == nil && r.PerSecond() == perSecond {
			return r.String()
		}
	}
	// No simple fraction matches, so try a decimal number with nine places for each unit.
	var text string
	for _, unit := range []struct {
		name    string
		seconds float64
	}{{"s", 1}, {"m", 60}, {"h", 3600}, {"d", 86400}} {
		text = strconv.FormatFloat(perSecond*unit.seconds, 'f', 9, 64) + "/" + unit.name
		if r, err := crdt.ParseRate(text); err == nil && r.PerSecond() == perSecond {
			return r.String()
		}
	}
	return text
}
