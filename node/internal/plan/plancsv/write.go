package plancsv

import (
	"cmp"
	"encoding/binary"
	"encoding/csv"
	"io"
	"iter"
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

// Write writes customers as CSV in a form from which Read recovers their plans, blocks and
// overrides. Values that are not set become empty cells.
func Write(w io.Writer, customers []api.Customer) error {
	var e Encoder
	rows := make([][]byte, len(customers))
	for i := range customers {
		rows[i] = e.Encode(&customers[i])
	}
	return e.Write(w, slices.Values(rows))
}

var fixedColumns = []string{"customer", "plan", "blocked", "blocked_until"}

// Encoder writes CSV in two steps, because the header depends on the overrides of all customers.
// The zero value is ready to use.
type Encoder struct {
	columns map[string]int // numbers the columns of overrides in the order of their first use
}

// Encode returns a customer's row in a form that only Write of the same Encoder reads. For each
// cell, that is the number of its column and its length as uvarints, followed by its text.
func (e *Encoder) Encode(c *api.Customer) []byte {
	row := make([]byte, 0, 64)
	add := func(column int, cell string) {
		row = binary.AppendUvarint(row, uint64(column))
		row = binary.AppendUvarint(row, uint64(len(cell)))
		row = append(row, cell...)
	}
	key, value, _ := strings.Cut(c.Customer, "=")
	if c.Hashed { // without the prefix, a cluster that does not know the customer would read the hash as a secret key
		value = "sha256:" + value
	}
	add(0, key+"="+sheet.Quote(value, sheet.IsPlainID))
	add(1, c.Plan)
	add(2, sheet.Quote(c.Blocked, isNote))
	if c.BlockedUntil != nil {
		add(3, c.BlockedUntil.UTC().Format(time.RFC3339Nano))
	}
	eachOverrideCell(c, func(column, cell string) {
		if e.columns == nil {
			e.columns = map[string]int{}
		}
		if e.columns[column] == 0 {
			e.columns[column] = len(fixedColumns) + len(e.columns)
		}
		add(e.columns[column], cell)
	})
	return row
}

// Write writes the header, and rows that Encode has returned.
func (e *Encoder) Write(w io.Writer, rows iter.Seq[[]byte]) error {
	header := slices.Concat(fixedColumns, slices.Sorted(maps.Keys(e.columns)))
	positions := make([]int, len(header)) // in the header, by the number of the column
	for i, column := range header {
		positions[cmp.Or(e.columns[column], i)] = i
	}
	out := csv.NewWriter(w)
	write := func(cells []string) {
		for i, cell := range cells {
			cells[i] = api.EscapeCell(cell)
		}
		_ = out.Write(cells) // a failure is reported by out.Error at the end
	}
	write(header)
	cells := make([]string, len(header))
	for row := range rows {
		clear(cells)
		for len(row) > 0 {
			column, n := binary.Uvarint(row)
			length, m := binary.Uvarint(row[n:])
			row = row[n+m:]
			cells[positions[column]], row = string(row[:length]), row[length:]
		}
		write(cells)
	}
	out.Flush()
	return out.Error()
}

// eachOverrideCell calls visit with the column name and the cell for each number in a customer's
// overrides. A capacity column is always named LIMIT.capacity, because a limit may have the same
// name as a key or another column.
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

// rateCell formats a rate that the API reports in tokens per second. The result always has a unit,
// so that a spreadsheet does not reformat it as a number.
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
