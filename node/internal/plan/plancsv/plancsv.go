// Package plancsv reads customers' plans, blocks and overrides from CSV, as spreadsheets save it,
// and writes them.
//
//	plancsv.go    rows
//	header.go     the meaning of each column
//	blocks.go     truth values, notes and dates
//	expiry.go     the expiry of an override
//	cells.go      numbers
//	write.go      the file that "plan list" writes
package plancsv

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/memory"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

// Schema has the names that the config defines.
type Schema struct {
	Keys, Limits, Plans []string
	Now                 time.Time // overrides and blocks that have expired by this time are skipped
	Secrets             []string  // names of the hashed keys, whose values must not appear in messages

	// Check, if set, validates a sample of the rows while the file is read. A file that is wrong
	// throughout, or has absurd values, is then rejected before it uses much memory. The caller
	// still has to validate all rows.
	Check func(*Row) error

	Memory *memory.Estimate // is given the need of each row that is kept; may be nil
}

// Schema.Check is called for the first firstRows rows, then for one in every firstRows rows, and
// for all rows larger than longRow.
const (
	firstRows = 100
	longRow   = 256 // bytes
)

// File is the result of parsing a CSV file.
type File struct {
	Rows     []Row    // one for each customer with a change
	Ignored  []string // names of the columns that have no effect
	Warnings []string // messages about cells that may have been misread
}

// Row is the change to one customer. A nil field leaves the stored value unchanged, and an empty
// string removes it.
type Row struct {
	Line          int // line number in the file, starting at 1
	Key, Value    string
	Plan, Blocked *string
	For, Until    *string // the expiry of the block, for the caller to validate
	Overrides     []Override

	literal bool // Value was in quotes
}

// Override is a customer's own capacity and refill rate for one limit. If both are empty, the
// override is removed.
type Override struct {
	Limit    string
	Capacity string // plain digits, or unlimited; "": not given
	Rate     string // "": not given

	For, Until string // its expiry, for the caller to validate; "": not given
}

// MaxRows is how many rows with a change a file may have.
const MaxRows = 2_000_000

// remove is the cell that removes a plan, a block or an override. An empty cell changes nothing, so
// that a sparse sheet does no harm.
const remove = "-"

// maxOverrides is how many overrides a file may have. Each takes far more memory than the two bytes
// of its cell.
const maxOverrides = 4 * MaxRows

// Read parses a file. It stops at the first invalid line, and returns an error with that line's
// number. While reading, it keeps in memory only the rows that change something.
func Read(in io.Reader, schema Schema) (_ *File, err error) {
	h := &header{Schema: schema}
	format := sheet.Header{Read: h.read, Expected: h.expected()}
	if len(h.Secrets) == 0 { // a secret key may look like a word
		format.Redact = api.Redact
	}
	h.Reader, err = sheet.Open(in, format)
	if err != nil {
		return nil, err
	}
	rows, badLine := h.rows()
	file := &File{Ignored: h.ignored}
	file.Rows, err = h.withoutRepeats(rows) // this error takes precedence over badLine, because these rows come earlier in the file
	if err := cmp.Or(err, badLine, file.checkLastRow()); err != nil {
		return nil, memory.Extrapolate(err, h.SkipRest)
	}
	h.warnOfRounding(file.Rows)
	file.Warnings = h.Warnings()
	return file, nil
}

// shown returns a redacted form of a cell that may identify a customer, for use in a message. key
// is "" if the cell's key is unknown.
func (h *header) shown(key, cell string) string {
	if slices.ContainsFunc(h.Secrets, func(secret string) bool { return key == "" || strings.EqualFold(key, secret) }) {
		return "…"
	}
	return api.Redact(cell)
}

func (h *header) warnOfRounding(rows []Row) {
	var rounding sheet.Rounding
	for i := range rows {
		rounding.Add(rows[i].Value, rows[i].Line)
	}
	if id, line, ok := rounding.Found(); ok {
		i := slices.IndexFunc(rows, func(row Row) bool { return row.Line == line })
		h.Warn(line, "the customer %.64q %s", h.shown(rows[i].Key, id), sheet.Rounded)
	}
}

// rows returns the rows that change something, up to the first bad line.
func (h *header) rows() (rows []Row, _ error) {
	overrides := 0
	for {
		cells, line, err := h.Next()
		if errors.Is(err, io.EOF) {
			return rows, nil
		}
		if err != nil {
			return rows, err
		}
		rows = append(rows, Row{Line: line})
		row, long := &rows[len(rows)-1], h.RowSize() > longRow
		err = h.readRow(row, cells)
		switch overrides += len(row.Overrides); {
		case err != nil:
		case !row.hasChange():
			rows = rows[:len(rows)-1]
		case len(rows) > MaxRows:
			err = fmt.Errorf("more than %d rows; split the file", MaxRows)
		case overrides > maxOverrides:
			err = fmt.Errorf("more than %d overrides; split the file", maxOverrides)
		case h.Check != nil && (long || len(rows) <= firstRows || len(rows)%firstRows == 0):
			err = h.Check(row)
		}
		if err == nil && row.hasChange() {
			err = h.Memory.Add(row.need())
		}
		if err != nil {
			return rows[:len(rows)-1], fmt.Errorf("line %d: %w", row.Line, err)
		}
		if len(rows) == cap(rows) && len(rows) > 1000 { // remove duplicates before the slice grows, so that they take no memory
			if rows, err = h.withoutRepeats(rows); err != nil {
				return nil, err
			}
			rows = slices.Grow(rows, len(rows)) // append grows by a quarter, and would copy a million rows five times over
		}
	}
}

// need estimates the heap for importing a row of a new customer, up to the journal. The sizes are
// measured.
func (r *Row) need() memory.Need {
	text, overrides := memory.TextBytes(len(r.Key)+len(r.Value)), int64(len(r.Overrides))
	if r.Blocked != nil {
		text += memory.TextBytes(len(*r.Blocked))
	}
	return memory.Need{Data: 190 + text + 100*overrides, Working: 288 + 4*text + 150*min(1, overrides) + 200*overrides}
}

func (r *Row) hasChange() bool {
	changesBlock := r.Blocked != nil || r.For != nil || r.Until != nil
	return r.Plan != nil || changesBlock || r.Overrides != nil
}

var seed = maphash.MakeSeed()

// withoutRepeats removes the rows that repeat an earlier one, in place. Two different rows for one
// customer are an error. This is a separate pass because each lookup is a cache miss in a large
// file, and the misses overlap only in a short loop.
func (h *header) withoutRepeats(rows []Row) ([]Row, error) {
	hashes := make([]uint64, len(rows))
	for i := range rows {
		hashes[i] = maphash.Comparable(seed, [2]string{rows[i].Key, rows[i].Value})
	}
	seen, kept := make(map[uint64]int32, len(rows)), rows[:0] // seen maps a customer's hash to its index in kept
	for i, hash := range hashes {
		row := &rows[i]
		j, ok := seen[hash]
		if !ok || kept[j].Key != row.Key || kept[j].Value != row.Value {
			seen[hash], kept = int32(len(kept)), append(kept, *row)
			continue
		}
		line := row.Line
		row.Line = kept[j].Line
		if !reflect.DeepEqual(row, &kept[j]) {
			return nil, fmt.Errorf("line %d: %s=%.64s already appears on line %d with different values; keep one of the two rows",
				line, row.Key, h.shown(row.Key, row.Value), row.Line)
		}
		freed := row.need()
		_ = h.Memory.Add(memory.Need{Data: -freed.Data, Working: -freed.Working}) // a lower need is no new error
	}
	return kept, nil
}

// checkLastRow rejects a row of sums, which would give overrides to a customer called Total.
func (f *File) checkLastRow() error {
	if len(f.Rows) < 2 {
		return nil
	}
	if last := f.Rows[len(f.Rows)-1]; last.Plan == nil && last.Blocked == nil && !last.literal && sheet.IsTotal(last.Value) {
		return fmt.Errorf("line %d: %q looks like a totals row; delete it, or move it up if it is a customer", last.Line, last.Value)
	}
	return nil
}

// readRow reads the cells of one row. Cells that are missing at its end count as empty.
func (h *header) readRow(row *Row, cells []string) (err error) {
	for i, raw := range cells {
		cell := api.UnescapeCell(raw)
		if cell == "" {
			continue
		}
		if i >= len(h.columns) {
			return fmt.Errorf("the cell %.64q is beyond the last column; enclose cells that contain %q in quotes", h.shown("", cell), h.Delimiter)
		}
		if h.columns[i].role != ignoredColumn { // copy the cell, or it would keep its whole line in memory
			cell = strings.Clone(cell)
		}
		switch c := h.columns[i]; c.role {
		case customerColumn:
			row.Key, row.Value, err = h.customer(cell)
		case keyColumn:
			row.Key, row.Value = c.name, cell
		case planColumn:
			row.Plan = new(h.plan(cell))
		case blockedColumn:
			note, literal := sheet.Unquote(cell, isNote)
			if !literal {
				note, err = blockNote(cell)
			}
			row.Blocked = &note
		case forColumn:
			row.For = expiry(cell)
		case untilColumn:
			row.Until = expiry(cell)
		case capacityColumn, rateColumn:
			err = h.readOverride(row, c, cell)
		}
		if err != nil {
			return err
		}
	}
	if row.Value == "" {
		return errors.New("the customer is missing")
	}
	if row.Blocked != nil && *row.Blocked == "" { // ignore an expiry that was left in the row of a lifted block
		row.For, row.Until = nil, nil
	}
	h.skipEnded(row)
	if !row.hasChange() {
		return nil
	}
	if err := cmp.Or(h.readID(row), h.readUntil(row)); err != nil {
		return err
	}
	h.skipEndedBlock(row)
	return nil
}

func (h *header) readID(row *Row) error {
	if row.Value, row.literal = sheet.Unquote(row.Value, sheet.IsPlainID); row.literal {
		return nil
	}
	doubt, err := sheet.InspectID(row.Value)
	if err != nil {
		return fmt.Errorf("the customer %w", err)
	}
	if doubt != "" {
		h.Warn(row.Line, "the customer %q %s", h.shown(row.Key, row.Value), doubt)
	}
	return nil
}

func (h *header) readUntil(row *Row) error {
	if row.Until == nil {
		return nil
	}
	end, zoneAssumed, err := endTime("blocked_until", *row.Until)
	if zoneAssumed {
		h.Warn(row.Line, "blocked_until %.64q has no time zone, and was read as UTC", *row.Until)
	}
	row.Until = &end
	return err
}

// customer parses a cell such as org=acme. The key may be omitted if the config has only one key,
// or has a key named "customer".
func (h *header) customer(cell string) (key, value string, err error) {
	key, value, hasKey := strings.Cut(cell, "=")
	if key = match(strings.TrimSpace(key), h.Keys); hasKey && key != "" {
		return key, strings.TrimSpace(value), nil
	}
	if key = match("customer", h.Keys); key == "" && len(h.Keys) == 1 {
		key = h.Keys[0]
	}
	if key == "" || hasKey && cell[0] != '=' && key != "customer" {
		return "", "", fmt.Errorf("invalid customer %.64q; use KEY=VALUE, or name the column after the key (available keys: %s)",
			h.shown("", cell), list(h.Keys))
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

// readOverride adds a limit's capacity or refill rate to a row.
func (h *header) readOverride(r *Row, c column, cell string) error {
	i := slices.IndexFunc(r.Overrides, func(o Override) bool { return o.Limit == c.name })
	if i < 0 {
		i, r.Overrides = len(r.Overrides), append(r.Overrides, Override{Limit: c.name})
	}
	o := &r.Overrides[i]
	cell, err := h.cutExpiry(o, r.Line, cell)
	switch {
	case err != nil:
	case cell == remove || strings.EqualFold(cell, "none"):
	case c.role == rateColumn:
		o.Rate, err = refillRate(cell, h.Delimiter)
	default:
		o.Capacity, err = h.capacity(cell)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", c.name, err)
	}
	return nil
}
