package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/openclaw/edge/node/api"
)

// Import, backup and restore move more data than the server's timeouts and maxBody allow, so they
// have bounds of their own.
const (
	bulkTimeout = 15 * time.Minute // for the work before, between and after reads and writes
	bulkIdle    = 30 * time.Second // for one read or write
	bulkDrain   = 3 * time.Second  // for discarding the rest of a rejected file
)

// transfer is a request that has replaced the server's deadlines.
type transfer struct {
	w       http.ResponseWriter
	r       *http.Request
	conn    *http.ResponseController
	drainBy time.Time // set while the rest of a rejected file is discarded
}

func newTransfer(w http.ResponseWriter, r *http.Request) *transfer {
	t := &transfer{w: w, r: r, conn: http.NewResponseController(w)}
	t.allow(bulkTimeout, bulkTimeout)
	return t
}

// allow sets the deadlines for reading and writing. The read deadline matters during a download
// too, because its expiry would cancel the request's context.
func (t *transfer) allow(read, write time.Duration) {
	// The errors are ignored: they only mean that the writer does not support deadlines.
	_ = t.conn.SetReadDeadline(time.Now().Add(read))
	_ = t.conn.SetWriteDeadline(time.Now().Add(write))
}

// bulk returns a handler for large transfers. One runs at a time, as each may hold a copy of all
// data in memory.
func (s *API) bulk(serve func(*transfer) (int, error)) handler {
	return func(w http.ResponseWriter, r *http.Request, _ string) (int, error) {
		if r.URL.RawQuery != "" { // a caller who adds ?dry_run=true must not trigger the real operation
			return 0, api.Refuse("%s does not accept parameters", r.URL.Path)
		}
		if err := s.requireCaughtUp(); err != nil {
			return 0, err
		}
		if !s.transferring.CompareAndSwap(false, true) {
			return 0, &api.Refusal{
				Status: http.StatusConflict,
				Detail: "an import, backup or restore is running on this node; try again when it has finished",
				Again:  true,
			}
		}
		defer s.transferring.Store(false)
		return serve(newTransfer(w, r))
	}
}

// requireCaughtUp rejects a request while the node lacks some of the cluster's data.
func (s *API) requireCaughtUp() error {
	if s.Limiter.CaughtUp() {
		return nil
	}
	return &api.Refusal{Status: http.StatusServiceUnavailable, Code: api.CodeLoading,
		Detail: "the node is still loading its data; try again in a few seconds", Again: true}
}

func (t *transfer) Read(p []byte) (int, error) {
	idle := bulkIdle
	if !t.drainBy.IsZero() {
		idle = time.Until(t.drainBy)
	}
	t.allow(idle, bulkTimeout)
	return t.r.Body.Read(p)
}

func (t *transfer) Write(p []byte) (int, error) {
	t.allow(bulkTimeout, bulkIdle)
	return t.w.Write(p)
}

// receive passes the request's body to the function parse, which should return as soon as the
// content is wrong. The parameter most is the maximum size of the body in bytes. If the upload
// fails, receive returns that error instead of the parser's.
func (t *transfer) receive(most int64, parse func(io.Reader) error) error {
	tooLarge := &api.Refusal{Status: http.StatusRequestEntityTooLarge, Code: api.CodeNotApplied,
		Detail: fmt.Sprintf("the file is larger than %d MiB; nothing was changed", most>>20)}
	if t.r.ContentLength > most {
		return tooLarge
	}
	body := &upload{in: http.MaxBytesReader(t.w, io.NopCloser(t), most)}
	err := parse(body)
	switch {
	case errors.As(body.err, new(*http.MaxBytesError)):
		return tooLarge
	case body.err != nil:
		return api.WithCode(api.CodeNotApplied, api.Refuse("the upload was interrupted after %d bytes (%v); nothing was changed", body.size, body.err))
	case err != nil:
		// Many clients read the response only after they have sent everything, and would report a
		// broken connection instead of the reason.
		t.drainBy = time.Now().Add(bulkDrain)
		_, _ = io.Copy(io.Discard, body)
		return err
	}
	t.allow(bulkTimeout, bulkTimeout)
	return nil
}

// upload records how much of a body was read, and why reading failed.
type upload struct {
	in   io.Reader
	size int64
	err  error // never io.EOF
}

func (u *upload) Read(p []byte) (int, error) {
	n, err := u.in.Read(p)
	u.size += int64(n)
	if err != nil && !errors.Is(err, io.EOF) {
		u.err = err
	}
	return n, err
}
