package httpapi

import (
	"bytes"
	"io"
	"net/http"
	"strconv"

	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/rating/ratingcsv"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// ratingsImported is the response to an import. Each row is changed, unchanged or superseded.
type ratingsImported struct {
	Rows           int      `json:"rows"`
	Subjects       int      `json:"subjects"`
	Changed        int      `json:"changed"`
	Unchanged      int      `json:"unchanged"`
	Superseded     int      `json:"superseded"`
	DryRun         bool     `json:"dry_run"`
	Stored         bool     `json:"stored"`
	IgnoredColumns []string `json:"ignored_columns,omitempty"`
	Warnings       []string `json:"warnings,omitempty"`
}

// importRatings handles POST /-/ratings, whose body is CSV.
func (s *API) importRatings(w http.ResponseWriter, r *http.Request, rest string) (_ int, err error) {
	if err := onlyQuery(r, "dry_run", "add", "accept_raters", "last_wins"); err != nil {
		return 0, err
	}
	var options rating.ImportOptions
	for name, option := range map[string]*bool{
		"dry_run":       &options.DryRun,
		"add":           &options.Add,
		"accept_raters": &options.AcceptRaters,
		"last_wins":     &options.LastWins,
	} {
		if *option, _, err = readBool(r, name); err != nil {
			return 0, err
		}
	}
	r = r.Clone(r.Context())
	r.URL.RawQuery = "" // bulk rejects any query
	return s.bulk(func(t *transfer) (int, error) { return s.importRatingsFile(t, options) })(w, r, rest)
}

func (s *API) importRatingsFile(t *transfer, options rating.ImportOptions) (int, error) {
	var file *ratingcsv.File
	options.Memory = memory.NewEstimate(func(heap int64) memory.Room {
		room := s.Room(heap)
		room.Data = room.Admitted // ratings never expire, so they must not take the room of new keys for good
		return room
	})
	err := t.receive(maxImport, func(body io.Reader) (err error) {
		if file, err = ratingcsv.Read(body, options.Options); err != nil {
			return rejectImport(err)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	done, err := s.Ratings.Import(file, options)
	if err != nil {
		return 0, rejectImport(err)
	}
	body := ratingsImported{
		Rows: file.Rows, Subjects: len(file.Subjects),
		Changed: done.Changed, Superseded: done.Superseded, Unchanged: file.Rows - done.Changed - done.Superseded,
		DryRun: options.DryRun, IgnoredColumns: file.Ignored, Warnings: append(file.Warnings, done.Warnings...),
	}
	if options.DryRun {
		return reply(t.w, body)
	}
	s.record(t.r, audit.Event{
		Action: audit.ImportRatings, Amount: new(int64(done.Changed)),
		Details: []any{"rows", file.Rows, "totals", file.HasTotals, "add", options.Add},
	})
	err = s.Snapshot(t.r.Context())
	body.Stored = err == nil
	if err != nil {
		body.Warnings = append(body.Warnings, "the ratings are imported, but not stored: "+err.Error())
	}
	return reply(t.w, body)
}

// exportRatings handles GET /-/ratings. It sends a Content-Length, because a proxy that uses
// HTTP/1.0 could not notice a truncated file otherwise.
func (s *API) exportRatings(t *transfer) (int, error) {
	var file bytes.Buffer
	if err := ratingcsv.Write(&file, s.Ratings.Totals()); err != nil {
		return 0, err
	}
	s.recordExport(t.r, "", "data", "ratings")
	t.w.Header().Set("Content-Type", "text/csv; charset=utf-8")
	t.w.Header().Set("Content-Length", strconv.Itoa(file.Len()))
	t.w.Header().Set("Cache-Control", "no-store")
	_, _ = io.CopyN(t, &file, int64(file.Len())) // in pieces, each with its deadline; the client notices a failure
	return http.StatusOK, nil
}
