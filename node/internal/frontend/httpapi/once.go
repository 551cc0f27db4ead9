package httpapi

import (
	"context"
	"crypto/sha256"
	"maps"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/edge/node/api"
)

// The customer page gives each write an ID. A retry has the same ID, and api.HeaderAge with the time
// since the first attempt.
const (
	writeIDHeader  = "X-Page-Write"
	replayedHeader = "X-Page-Replayed"

	maxPageWrites  = 1000
	keepPageWrites = time.Hour
)

var errUnknownOutcome = &api.Refusal{Status: http.StatusConflict,
	Detail: "this node has restarted since the first attempt, or that was too long ago, so it cannot tell whether the change was made; " +
		"it was not repeated; check the customer, and dismiss the notice if you want to make the change anew"}

// pageWrites remembers the responses to the writes of the customer page. Idempotency keys are not
// enough for it: an erasure, an unlock and a change to an account have none, so their retry would
// discard what has happened since the first attempt.
type pageWrites struct {
	mu    sync.Mutex // guards the fields below
	byID  map[string]*pageWrite
	since time.Time // no write after this time has been dropped, except for its age
}

type pageWrite struct {
	began time.Time

	mu       sync.Mutex // held during an attempt, so that a retry waits for its outcome
	response []byte     // nil until an attempt has succeeded
}

// getOrCreate returns the record of a write whose first attempt was sent age ago. It fails if such a
// record may have been lost.
func (p *pageWrites) getOrCreate(id string, age time.Duration, now time.Time) (*pageWrite, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.byID, func(_ string, w *pageWrite) bool { return now.Sub(w.began) > keepPageWrites })
	if w := p.byID[id]; w != nil {
		return w, nil
	}
	if age > min(keepPageWrites, now.Sub(p.since)) {
		return nil, errUnknownOutcome
	}
	if len(p.byID) == maxPageWrites {
		clear(p.byID)
		p.since = now
	}
	p.byID[id] = &pageWrite{began: now}
	return p.byID[id], nil
}

// once lets a handler succeed only once for each write of the customer page, and repeats its
// response to a retry. Other requests pass through.
func (s *API) once(next handler) handler {
	return func(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
		id := r.Header[writeIDHeader]
		if id == nil {
			return next(w, r, rest)
		}
		age, err := ageOf(r)
		if err != nil {
			return 0, err
		}
		name := sha256.Sum256([]byte(id[0] + " " + r.Method + " " + r.URL.RequestURI())) // bounds the memory of a record
		write, err := s.pageWrites.getOrCreate(string(name[:]), age, time.Now())
		if err != nil {
			return 0, err
		}
		write.mu.Lock()
		defer write.mu.Unlock()
		if write.response != nil {
			w.Header().Set(replayedHeader, "true")
			w.Header().Set("Content-Type", "application/json")
			w.Write(write.response)
			return http.StatusOK, nil
		}
		copied := copyingWriter{ResponseWriter: w}
		status, err := next(&copied, r.WithContext(context.WithoutCancel(r.Context())), rest) // a reload must not leave it half done
		if err == nil && status == http.StatusOK {
			write.response = copied.body
		}
		return status, err
	}
}

// copyingWriter keeps a copy of a response's body.
type copyingWriter struct {
	http.ResponseWriter
	body []byte
}

func (w *copyingWriter) Write(p []byte) (int, error) {
	w.body = append(w.body, p...)
	return w.ResponseWriter.Write(p)
}

func (w *copyingWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
