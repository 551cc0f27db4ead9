package httpapi

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/durable/backup"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// backup handles GET /-/backup.
func (s *API) backup(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	r, gap, err := s.requireData(w, r)
	if err != nil {
		return 0, err
	}
	return s.bulk(func(t *transfer) (int, error) { return s.sendBackup(t, gap) })(w, r, rest)
}

func (s *API) sendBackup(t *transfer, gap lifecycle.Gap) (int, error) {
	t.w.Header().Set("Content-Type", "application/octet-stream")
	t.w.Header().Set("Cache-Control", "no-store")
	if t.r.Method == http.MethodHead {
		return http.StatusOK, nil
	}
	_ = t.conn.Flush() // the first batch may take a while
	if err := s.Backup(t.r.Context(), t, gap); err != nil {
		// The status has already been sent. A deadline in the past aborts the response, so that no
		// client mistakes it for a complete backup.
		_ = t.conn.SetWriteDeadline(clockZero)
		s.Logger.Error("operator: backup failed", "err", err, "peer", t.r.RemoteAddr)
		s.recordBackup(t.r, err)
		return http.StatusInternalServerError, nil
	}
	s.recordBackup(t.r, nil)
	return http.StatusOK, nil
}

// restore handles POST /-/restore?merge=true, whose body is a backup.
func (s *API) restore(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	merge := r.URL.RawQuery == "merge=true"
	if merge || r.URL.RawQuery == "merge=false" { // bulk rejects any other query
		r = r.Clone(r.Context())
		r.URL.RawQuery = ""
	}
	return s.bulk(func(t *transfer) (int, error) { return s.restoreFile(t, merge) })(w, r, rest)
}

var errNotEmpty = &api.Refusal{Status: http.StatusConflict, Code: api.CodeNotApplied,
	Detail: "this cluster already has usage or customers, and merging a backup with them " +
		"can cancel newer usage or count some twice; nothing was changed; restore into an empty cluster, or add --merge (over HTTP, ?merge=true)"}

// hasData reports whether the node holds a customer, a top-up or a bucket that was used.
func (s *API) hasData() bool {
	records := s.Customers.Len()
	return records.Customers+records.Grants > 0 || s.Limiter.HasUsage()
}

func (s *API) restoreFile(t *transfer, merge bool) (int, error) {
	var restore Restore
	sum := xxhash.New()
	err := t.receive(backup.MaxSize, func(body io.Reader) (err error) {
		mustBeRepeat := !merge && s.hasData()
		if mustBeRepeat && s.failedRestore.Load() == 0 {
			return errNotEmpty
		}
		restore, err = s.ReadBackup(io.TeeReader(body, sum))
		if err == nil && mustBeRepeat && sum.Sum64() != s.failedRestore.Load() {
			return errNotEmpty
		}
		if errors.As(err, new(*memory.NoRoomError)) {
			return &api.Refusal{Status: http.StatusInsufficientStorage, Code: api.CodeNotApplied, Detail: err.Error() + "; nothing was changed"}
		}
		if err != nil {
			return api.WithCode(api.CodeNotApplied, api.Refuse("%v; nothing was changed", err))
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	done, err := restore(t.r.Context())
	s.recordRestore(t.r, &done, err)
	if err != nil {
		if !done.Time.IsZero() { // some of it was merged
			s.failedRestore.Store(sum.Sum64())
		}
		return 0, err
	}
	s.failedRestore.Store(0)
	return reply(t.w, done)
}

// Restore merges a backup that has been read.
type Restore func(context.Context) (api.Restored, error)
