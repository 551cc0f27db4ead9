// Package plancsv reads customers' plans, blocks and overrides from CSV, as spreadsheets save it.
//
//	plancsv.go  rows
//	text.go     encodings and line endings
//	header.go   the header row, the delimiter and the meaning of each column
//	cells.go    numbers and blocks
package plancsv

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"reflect"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// Schema has the names that the config defines.
type Schema struct {
	Keys, Limits, Plans []string
}

// File is what a file asks for.
type File struct {
	Rows    []Row    // one for each customer with a change
	Ignored []string // columns that have no meaning here
}

// Row is the change of one customer. What is nil stays as it is, and an empty text is removed.
type Row struct {
	Line          int // in the file, from 1
	Key, Value    string
	Plan, Blocked *string
	For, Until    *string // the expiry of the block, for the caller to validate
	Overrides     []Override
}

// Override is a customer's own numbers for one limit. Without any, the override is removed.
type Override struct {
	Limit    string
	Capacity string // plain digits, or unlimited; "": not given
	Rate     string // "": not given
}

// MaxRows is how many rows with a change a file may have.
const MaxRows = 2_000_000

// remove is the cell that removes a plan, a block or an override. An empty cell changes nothing, so that a sparse sheet does no harm.
const remove = "-"

// Read parses a whole file. The error names the first bad line.
func Read(data []byte, schema Schema) (*File, error) {
	text, err := decode(data)
	if err != nil {
		return nil, err
	}
	h, body, err := findHeader(text, schema)
	if err != nil {
		return nil, err
	}
	rows, badLine := h.rows(body)
	file := &File{Ignored: h.ignored}
	file.Rows, err = withoutRepeats(rows) // these rows precede the bad line
	if err := cmp.Or(err, badLine, file.checkLastRow()); err != nil {
		return nil, err
	}
	return file, nil
}

// rows returns the rows that change something, up to the first bad line.
func (h *header) rows(body []byte) ([]Row, error) {
	in := newReader(body, h.delimiter)
	rows := make([]Row, 0, min(MaxRows, 1+bytes.Count(body, []byte("\n")))) // growing to a million rows would cost more than parsing them
	for {
		cells, err := in.Read()
		var syntax *csv.ParseError
		switch {
		case errors.Is(err, io.EOF):
			return rows, nil
		case errors.As(err, &syntax):
			return rows, fmt.Errorf(`line %d: %w; enclose the cell in quotes, and escape each quote inside it as ""`, h.line+syntax.StartLine, syntax.Err)
		case err != nil:
			return rows, err
		case !slices.ContainsFunc(cells, notBlank):
			continue
		}
		line, _ := in.FieldPos(0)
		row, err := h.row(cells)
		row.Line = h.line + line
		switch {
		case err != nil:
			return rows, fmt.Errorf("line %d: %w", row.Line, err)
		case row.Plan == nil && row.Blocked == nil && row.For == nil && row.Until == nil && row.Overrides == nil:
		case len(rows) == MaxRows:
			return rows, fmt.Errorf("line %d: more than %d rows; split the file", row.Line, MaxRows)
		default:
			rows = append(rows, row)
		}
	}
}

func newReader(text []byte, delimiter rune) *csv.Reader {
	in := csv.NewReader(bytes.NewReader(text))
	in.Comma, in.FieldsPerRecord, in.ReuseRecord = delimiter, -1, true
	in.TrimLeadingSpace = delimiter != '\t' // it would swallow empty cells between tabs
	return in
}

func notBlank(cell string) bool { return strings.TrimSpace(cell) != "" }

var seed = maphash.MakeSeed()

// withoutRepeats removes the rows that repeat an earlier one, in place. Two different rows for one customer are an error.
// This is a separate pass because each lookup is a cache miss in a large file, and the misses overlap only in a short loop.
func withoutRepeats(rows []Row) ([]Row, error) {
	hashes := make([]uint64, len(rows))
	for i := range rows {
		hashes[i] = maphash.Comparable(seed, [2]string{rows[i].Key, rows[i].Value})
	}
	seen, kept := make(map[uint64]int32, len(rows)), rows[:0] // by hash, the index in kept
	for i, hash := range hashes {
		row := &rows[i]
		j, ok := seen[hash]
		if !ok || kept[j].Key != row.Key || kept[j].Value != row.Value {
			seen[hash], kept = int32(len(kept)), append(kept, *row)
			continue
		}
		line := row.Line
		if row.Line = kept[j].Line; !reflect.DeepEqual(row, &kept[j]) {
			return nil, fmt.Errorf("line %d: %s=%.64s already appears on line %d with different values; keep one of the two rows", line, row.Key, row.Value, row.Line)
		}
	}
	return kept, nil
}

// checkLastRow rejects a row of sums, which would give overrides to a customer called Total.
func (f *File) checkLastRow() error {
	if len(f.Rows) < 2 {
		return nil
	}
	if last := f.Rows[len(f.Rows)-1]; last.Plan == nil && last.Blocked == nil && totalLabel.MatchString(last.Value) {
		return fmt.Errorf("line %d: %q looks like a totals row; delete it, or move it up if it is a customer", last.Line, last.Value)
	}
	return nil
}

// row reads the cells of one row. Cells that are missing at its end count as empty.
func (h *header) row(cells []string) (row Row, err error) {
	for i, raw := range cells {
		cell := api.UnescapeCell(raw)
		if cell == "" {
			continue
		}
		if i >= len(h.columns) {
			return row, fmt.Errorf("the cell %.64q is beyond the last column; enclose cells that contain %q in quotes", cell, h.delimiter)
		}
		switch c := h.columns[i]; c.role {
		case customerColumn:
			row.Key, row.Value, err = h.customer(cell)
		case keyColumn:
			row.Key, row.Value = c.name, cell
		case planColumn:
			row.Plan = new(h.plan(cell))
		case blockedColumn:
			row.Blocked, err = blockReason(cell)
		case forColumn:
			row.For = expiry(cell)
		case untilColumn:
			row.Until = expiry(cell)
		case capacityColumn, rateColumn:
			err = row.override(c, cell, h.delimiter)
		}
		if err != nil {
			return row, err
		}
	}
	if row.Value == "" {
		return row, errors.New("the customer is missing")
	}
	if row.Blocked != nil && *row.Blocked == "" { // a sheet may keep the expiry of a block that it lifts
		row.For, row.Until = nil, nil
	}
	return row, nil
}

// customer reads org=acme. The value alone is enough where only one key can be meant.
func (h *header) customer(cell string) (key, value string, err error) {
	key, value, hasKey := strings.Cut(cell, "=")
	if key = match(strings.TrimSpace(key), h.Keys); hasKey && key != "" {
		return key, strings.TrimSpace(value), nil
	}
	if key = match("customer", h.Keys); key == "" && len(h.Keys) == 1 {
		key = h.Keys[0]
	}
	if key == "" || hasKey && cell[0] != '=' && key != "customer" {
		return "", "", fmt.Errorf("invalid customer %.64q; use KEY=VALUE, or name the column after the key (available keys: %s)", cell, list(h.Keys))
	}
	return key, cell, nil
}

// plan returns the name as the config spells it. An unknown name is left for the caller to reject.
func (h *header) plan(cell string) string {
	name := match(cell, h.Plans)
	if name == "" && cell == remove {
		return ""
	}
	return cmp.Or(name, cell)
}

// override adds a limit's capacity or refill rate to the row.
func (r *Row) override(c column, cell string, delimiter rune) (err error) {
	i := slices.IndexFunc(r.Overrides, func(o Override) bool { return o.Limit == c.name })
	if i < 0 {
		i, r.Overrides = len(r.Overrides), append(r.Overrides, Override{Limit: c.name})
	}
	switch o := &r.Overrides[i]; {
	case cell == remove || strings.EqualFold(cell, "none"):
	case c.role == rateColumn:
		o.Rate, err = refillRate(cell, delimiter)
	default:
		o.Capacity, err = capacity(cell, delimiter)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}
