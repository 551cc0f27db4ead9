package middleware

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"

	"github.com/openclaw/edge/node/api"
)

// serveAndCount calls next, observes the status of its response, and refunds the request's tokens
// unless Config.Count selects that status. A panic before the response counts as status 500. A
// request whose client has left before the response is observed too, but never refunded, because
// its work may have been done. The denial of a later middleware is not observed, so that bans
// cannot feed each other.
//
// The refund starts as soon as the status is known. It finds the take by its idempotency key, which
// the node may have forgotten by the end of a long streamed response.
func (g *Guard) serveAndCount(next http.Handler, w http.ResponseWriter, r *http.Request, d Decision) {
	refunds := g.Count != nil && d.refund != nil
	var refunding sync.WaitGroup
	defer refunding.Wait()
	recorder := &statusRecorder{ResponseWriter: w, report: func(status int) {
		if fields(w.Header())[api.HeaderReason] == nil {
			d.Observe(status)
		}
		if refunds && !errors.Is(r.Context().Err(), context.Canceled) && !g.Count(status) {
			refunding.Go(d.refund)
		}
	}}
	returned := false
	defer func() {
		status, written := statusOf(w)
		switch {
		case recorder.reported, written:
		case !returned:
			status = http.StatusInternalServerError
		case status != http.StatusOK, r.Context().Err() != nil:
		case refunds:
			g.warnOnce("the handler wrote no response, so Count assumes the status 200",
				"if your framework responds later, as Echo does to an error, use DecideRequest and Refund")
		default:
			g.warnOnce("the handler wrote no response, so count_when assumes the status 200",
				"if your framework responds later, as Echo does to an error, use DecideRequest and Observe")
		}
		recorder.note(status)
	}()
	next.ServeHTTP(recorder, r)
	returned = true
}

// statusOf returns the status that a web framework's own ResponseWriter reports, or else 200. Gin's
// handlers write directly to that writer, so statusRecorder does not see their status.
func statusOf(w http.ResponseWriter) (status int, written bool) {
	for {
		if own, ok := w.(interface{ Status() int }); ok && own.Status() >= http.StatusOK {
			lazy, ok := w.(interface{ Written() bool }) // a writer may report 200 before anything was written
			return own.Status(), ok && lazy.Written() || !ok && own.Status() != http.StatusOK
		}
		wrapper, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			return http.StatusOK, false
		}
		w = wrapper.Unwrap()
	}
}

// statusRecorder is a ResponseWriter that calls report once, with the response's status. It
// supports Flush and Hijack, for streaming and WebSockets.
type statusRecorder struct {
	http.ResponseWriter
	report   func(status int)
	reported bool
}

func (w *statusRecorder) note(status int) {
	if !w.reported {
		w.reported = true
		w.report(status)
	}
}

// noteBody reports the implicit status when a handler starts the body without calling WriteHeader.
func (w *statusRecorder) noteBody() {
	if !w.reported {
		status, _ := statusOf(w.ResponseWriter)
		w.note(status)
	}
}

func (w *statusRecorder) WriteHeader(status int) {
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		w.note(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusRecorder) Write(b []byte) (int, error) {
	w.noteBody()
	return w.ResponseWriter.Write(b)
}

// ReadFrom lets the underlying writer use sendfile. While the status is open, the first bytes go
// through Write, because a source that is empty or fails starts no response.
func (w *statusRecorder) ReadFrom(r io.Reader) (n int64, err error) {
	if !w.reported {
		const sniffLen = 512 // what http.DetectContentType reads
		n, err = io.Copy(struct{ io.Writer }{w}, io.LimitReader(r, sniffLen))
		if err != nil || n < sniffLen {
			return n, err
		}
	}
	rest, err := io.Copy(w.ResponseWriter, r)
	return n + rest, err
}

func (w *statusRecorder) Flush() {
	w.noteBody()
	_ = http.NewResponseController(w.ResponseWriter).Flush() // http.Flusher has no error
}

func (w *statusRecorder) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.note(http.StatusSwitchingProtocols)
	return http.NewResponseController(w.ResponseWriter).Hijack()
}

func (w *statusRecorder) Unwrap() http.ResponseWriter { return w.ResponseWriter }
