package legacy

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

// termFile writes the file `term` on a separate goroutine, so that a hung disk blocks only the
// callers of wait.
type termFile struct {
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
func (f *termFile) set(s []byte) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.wanted = s
	if f.path == "" {
		f.saved = s
	}
	f.startWrite()
}

// startWrite starts the next write, if one is due. Caller holds mu.
func (f *termFile) startWrite() {
	due := !bytes.Equal(f.saved, f.wanted)
	if f.err != nil {
		due = time.Since(f.began) >= saveRetryAfter
	}
	if f.writing != nil || !due {
		return
	}
	f.writing, f.began = make(chan struct{}), time.Now()
	go f.write(f.wanted, f.err != nil)
}

func (f *termFile) write(s []byte, failed bool) {
	err := datafile.WriteSynced(f.path, s, 0o600)
	switch {
	case err != nil && !failed:
		f.log.Error("cannot save the term of strict limits, so this node does not vote on them; repair the disk", "err", err)
	case err == nil && failed:
		f.log.Info("the term of strict limits can be saved again")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
	if err == nil {
		f.saved = s
	}
	close(f.writing)
	f.writing = nil
	f.startWrite()
}

// wait returns nil once the newest value is on the disk. It gives up after saveHungAfter.
func (f *termFile) wait() error {
	ctx, cancel := context.WithTimeout(context.Background(), saveHungAfter)
	defer cancel()
	for {
		f.mu.Lock()
		writing, err := f.writing, f.err
		f.mu.Unlock()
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
func (f *termFile) failure() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.writing != nil && time.Since(f.began) > saveHungAfter {
		return errSaveHung
	}
	return f.err
}
