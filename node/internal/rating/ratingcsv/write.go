package ratingcsv

import (
	"encoding/csv"
	"io"
	"iter"
	"strconv"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/sheet"
)

// Write writes the totals of subjects so that Read recovers them, and a spreadsheet evaluates no
// name as a formula.
func Write(w io.Writer, subjects iter.Seq[Subject]) error {
	out := csv.NewWriter(w)
	if err := out.Write(totalColumns); err != nil {
		return err
	}
	for sub := range subjects {
		name := api.EscapeCell(sheet.Quote(sub.Name, sheet.IsPlainID))
		if err := out.Write([]string{name, strconv.FormatInt(sub.Up, 10), strconv.FormatInt(sub.Down, 10)}); err != nil {
			return err
		}
	}
	out.Flush()
	return out.Error()
}
