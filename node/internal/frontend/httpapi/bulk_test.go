package httpapi

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type deadlineRecorder struct {
	http.ResponseWriter
	read, write time.Time
}

func (d *deadlineRecorder) SetReadDeadline(at time.Time) error  { d.read = at; return nil }
func (d *deadlineRecorder) SetWriteDeadline(at time.Time) error { d.write = at; return nil }

func TestATransferExpiresOnlyWhenItStalls(t *testing.T) {
	for name, move := range map[string]func(*transfer, []byte) (int, error){"upload": (*transfer).Read, "download": (*transfer).Write} {
		synctest.Test(t, func(t *testing.T) {
			conn := &deadlineRecorder{ResponseWriter: httptest.NewRecorder()}
			file := newTransfer(conn, httptest.NewRequestWithContext(t.Context(), "POST", "/", strings.NewReader(strings.Repeat("x", 200))))
			for step := range 200 {
				_, _ = move(file, []byte{0})
				if left := min(time.Until(conn.read), time.Until(conn.write)); left != bulkIdle {
					t.Fatalf("%s: step %d has %v, want %v", name, step, left, bulkIdle)
				}
				time.Sleep(bulkIdle - time.Second)
			}
		})
	}
}
