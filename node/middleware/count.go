package middleware

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
)

// serveAndRefund calls next, and then gives the request's tokens back unless its response counts. A panic before a response is a status of 500.
// A request whose client has left always counts, as its work may have been done.
func (g *Guard) serveAndRefund(next http.Handler, w http.ResponseWriter, r *http.Request, refund func() error) {
	recorder, unwritten := &statusRecorder{ResponseWriter: w}, http.StatusInternalServerError
	defer func() {
		if errors.Is(r.Context().Err(), context.Canceled) || g.Count(cmp.Or(recorder.status, unwritten)) {
			return
		}
		if err := refund(); err != nil && isDue(&g.saidRefund) {
			g.log().Error("could not refund a request that does not count", "limit", g.Limit, "err", err)
		}
	}()
	next.ServeHTTP(recorder, r)
	unwritten = http.StatusOK
}

// statusRecorder notes the status of a response. It keeps streaming and WebSockets working.
type statusRecorder struct {
	http.ResponseWriter
	status int // 0: none was written
}

func (w *statusRecorder) WriteHeader(status int) {
	if w.status == 0 && (status >= http.StatusOK || status == http.StatusSwitchingProtocols) {
		w.status = status
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusRecorder) Write(b []byte) (int, error) {
	w.status = cmp.Or(w.status, http.StatusOK)
	return w.ResponseWriter.Write(b)
}

func (w *statusRecorder) Flush() {
	w.status = cmp.Or(w.status, http.StatusOK)
	_ = http.NewResponseController(w.ResponseWriter).Flush() // http.Flusher has no error
}

func (w *statusRecorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.status = cmp.Or(w.status, http.StatusSwitchingProtocols)
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

func (w *statusRecorder) Unwrap() http.ResponseWriter { return w.ResponseWriter }
