package ratingcsv

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

var (
	voteColumns  = []string{"subject", "rater", "vote"}
	totalColumns = []string{"subject", "up", "down"}
)

const bothHeaders = "subject,rater,vote for votes, or subject,up,down for totals"

// header is the row that names the columns.
type header struct {
	cells     []string
	hasTotals bool
	places    [3]int // of voteColumns or totalColumns in a row
	ignored   []string
}

// readHeader reports whether cells are the header. See sheet.Header.
func (h *header) readHeader(cells []string) (found bool, err error) {
	names := make([]string, len(cells))
	for i, cell := range cells {
		names[i] = strings.ToLower(api.UnescapeCell(cell))
	}
	missing := func(columns []string) []string {
		return slices.DeleteFunc(slices.Clone(columns), func(name string) bool { return slices.Contains(names, name) })
	}
	columns := voteColumns
	h.hasTotals = len(missing(totalColumns)) < len(missing(voteColumns))
	if h.hasTotals {
		columns = totalColumns
	}
	switch lacks := missing(columns); {
	case len(lacks) == len(columns):
		return false, nil
	case len(lacks) > 0:
		return false, fmt.Errorf("the header has no column %q; use %s", lacks[0], bothHeaders)
	case !h.hasTotals && len(missing(totalColumns)) == 0:
		return true, errors.New("the header has columns for both votes and totals; use either " + bothHeaders)
	}
	h.cells = cells
	for i, name := range names {
		switch column := slices.Index(columns, name); {
		case name == "":
		case column < 0 && !sheet.IsComment(name) && !h.isRedundant(name):
			return true, fmt.Errorf("unknown column %.64q; every row counts in full, whatever it says, so %s", strings.TrimSpace(cells[i]), sheet.UnknownColumn)
		case column < 0:
			h.ignored = append(h.ignored, strings.TrimSpace(cells[i]))
		case slices.Index(names, name) < i:
			return true, fmt.Errorf("the column %q appears twice; keep one of them", name)
		default:
			h.places[column] = i
		}
	}
	return true, nil
}

// isRedundant reports whether a column adds nothing to its row: it says when a vote was cast, or is
// computed from the totals.
func (h *header) isRedundant(name string) bool {
	return slices.Contains([]string{"date", "time", "timestamp"}, name) ||
		h.hasTotals && slices.Contains([]string{"votes", "score", "wilson_lower_bound"}, name)
}

// cell returns the text of a row in one of voteColumns or totalColumns. Cells that are missing at
// the end of a row count as empty.
func (h *header) cell(row []string, column int) string {
	if h.places[column] >= len(row) {
		return ""
	}
	return api.UnescapeCell(row[h.places[column]])
}
