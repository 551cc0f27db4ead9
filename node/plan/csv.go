package plan

import (
	"io"
	"iter"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account/plancsv"
)

// WriteCSV writes customers, as GET /-/plans lists them, in the format that POST /-/plans imports.
func WriteCSV(w io.Writer, customers []api.Customer) error { return plancsv.Write(w, customers) }

// CSVEncoder writes the same as WriteCSV, for a caller that does not keep all customers decoded.
// The zero value is ready to use.
type CSVEncoder struct{ encoder plancsv.Encoder }

// Encode returns a customer's row in a form that only Write of the same CSVEncoder reads.
func (e *CSVEncoder) Encode(c *api.Customer) []byte { return e.encoder.Encode(c) }

// Write writes the header, which depends on all encoded customers, and then the rows.
func (e *CSVEncoder) Write(w io.Writer, rows iter.Seq[[]byte]) error { return e.encoder.Write(w, rows) }
