package termfile

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/openclaw/edge/persist/datafile"
)

const (
	saveHungAfter  = 2 * time.Second
	saveRetryAfter = 250 * time.Millisecond
)

var errSaveHung = errors.New("the disk does not respond")

// writer writes the file `term` on a separate goroutine, so that a hung disk blocks only the
// callers of wait.
type writer struct {
	path string // "": there is no data directory, and every value counts as saved
	log  *slog.Logger

	mu      sync.Mutex // guards the rest; never held during I/O
	saved   []byte
	wanted  []byte
	writing chan struct{} // closed when the current write ends; nil if no write is in progress
	began   time.Time     // when the last write started
	err     error         // the result of the last write
}

// set starts writing s in the background, unless the file already has that content. Call it
// regularly, because it also retries a failed write.
func (w *writer) set(s []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.wanted = s
	if w.path == "" {
		w.saved = s
	}
	w.startWrite()
}

// startWrite starts the next write, if one is due. Caller holds mu.
func (w *writer) startWrite() {
	due := !bytes.Equal(w.saved, w.wanted)
	if w.err != nil {
		due = time.Since(w.began) >= saveRetryAfter
	}
	if w.writing != nil || !due {
		return
	}
	w.writing, w.began = make(chan struct{}), time.Now()
	go w.write(w.wanted, w.err != nil)
}

func (w *writer) write(s []byte, failed bool) {
	err := datafile.WriteSynced(w.path, s, 0o600)
	switch {
	case err != nil && !failed:
		w.log.Error("cannot save the term of strict limits, so this node does not vote on them; repair the disk", "err", err)
	case err == nil && failed:
		w.log.Info("the term of strict limits can be saved again")
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.err = err
	if err == nil {
		w.saved = s
	}
	close(w.writing)
	w.writing = nil
	w.startWrite()
}

// wait returns nil once the newest value is on the disk. It gives up after saveHungAfter.
func (w *writer) wait() error {
	ctx, cancel := context.WithTimeout(context.Background(), saveHungAfter)
	defer cancel()
	for {
		w.mu.Lock()
		writing, err := w.writing, w.err
		w.mu.Unlock()
		if writing == nil {
			return err
		}
		select {
		case <-writing:
		case <-ctx.Done():
			return errSaveHung
		}
	}
}

// failure returns why the file cannot be written, or nil.
func (w *writer) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.writing != nil && time.Since(w.began) > saveHungAfter {
		return errSaveHung
	}
	return w.err
}
