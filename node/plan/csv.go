package plan

import (
	"io"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account/plancsv"
)

// WriteCSV writes customers, as GET /-/plans lists them, in the format that POST /-/plans imports.
func WriteCSV(w io.Writer, customers []api.Customer) error { return plancsv.Write(w, customers) }
