package httpapi

import (
	"io"
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/backup"
)

// backup handles GET /-/backup.
func (s *API) backup(t *transfer) (int, error) {
	t.w.Header().Set("Content-Type", "application/octet-stream")
	t.w.Header().Set("Cache-Control", "no-store")
	if t.r.Method == http.MethodHead {
		return http.StatusOK, nil
	}
	_ = t.conn.Flush() // the first batch may take a while
	if err := s.Backup(t.r.Context(), t); err != nil {
		// The status has already been sent. A deadline in the past aborts the response, so that no client mistakes it for a complete backup.
		_ = t.conn.SetWriteDeadline(clockZero)
		s.Logger.Error("operator: backup failed", "err", err, "peer", t.r.RemoteAddr)
		s.recordBackup(t.r, err)
		return http.StatusInternalServerError, nil
	}
	s.recordBackup(t.r, nil)
	return http.StatusOK, nil
}

// restore handles POST /-/restore, whose body is a backup.
func (s *API) restore(t *transfer) (int, error) {
	var file []byte
	err := t.receive(backup.MaxSize, func(body io.Reader) (err error) {
		if file, err = backup.Receive(body); err != nil {
			return api.Refuse("%v; nothing was changed", err)
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	done, err := s.Restore(t.r.Context(), file)
	s.recordRestore(t.r, &done, err)
	if err != nil {
		return 0, err
	}
	return reply(t.w, done)
}
