package strict

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/election"
	"github.com/openclaw/edge/persist/datafile"
)

const (
	saveHungAfter  = 2 * time.Second
	saveRetryAfter = 250 * time.Millisecond
)

var errSaveHung = errors.New("the disk does not respond")

// termFile keeps election.Saved on the disk. It writes on a goroutine of its own, so that a hung disk blocks only those who choose to wait.
type termFile struct {
	path    string // "": there is no data directory, and every value counts as saved
	log     *slog.Logger
	onSaved func()

	mu      sync.Mutex // guards the rest; never held during I/O
	saved   election.Saved
	wanted  election.Saved
	writing chan struct{} // closed when the write ends; nil: none is under way
	began   time.Time     // of the last write
	err     error         // of the last write
}

// open returns what the previous run saved. ranBefore says that it has left a member list.
func (f *termFile) open(ranBefore bool) election.Saved {
	if f.path == "" {
		return election.Saved{}
	}
	text, err := datafile.Read(f.path, gossip.MaxCall)
	if err == nil {
		f.saved, err = decodeSaved(text)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist): // an earlier release wrote none without strict limits
		f.saved.Established = true
	case err != nil:
		f.log.Warn("cannot read the saved term of strict limits; continuing as a node without a disk", "file", f.path, "err", err)
	}
	s := f.saved
	s.Established = s.Established && ranBefore
	f.wanted = f.saved
	f.set(s)
	// The file has to exist before the member list does, or the next run would take this one for an earlier release.
	ctx, cancel := context.WithTimeout(context.Background(), saveHungAfter)
	defer cancel()
	_ = f.wait(ctx) // write logs a failure, and set retries it
	return s
}

// set starts to write a value unless it is saved. Call it regularly, as it also retries a write that has failed.
func (f *termFile) set(s election.Saved) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.wanted = s; f.path == "" {
		f.saved = s
	}
	f.startWrite()
}

// startWrite starts the next write, if one is due. Caller holds mu.
func (f *termFile) startWrite() {
	if f.writing != nil || f.err == nil && f.saved.Equal(&f.wanted) || f.err != nil && time.Since(f.began) < saveRetryAfter {
		return
	}
	f.writing, f.began = make(chan struct{}), time.Now()
	go f.write(f.wanted, f.err != nil)
}

func (f *termFile) write(s election.Saved, failed bool) {
	err := datafile.WriteSynced(f.path, encodeSaved(&s), 0o600)
	switch {
	case err != nil && !failed:
		f.log.Error("cannot save the term of strict limits, so this node does not vote on them; repair the disk", "err", err)
	case err == nil && failed:
		f.log.Info("the term of strict limits can be saved again")
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err = err; err == nil {
		f.saved = s
		f.onSaved()
	}
	close(f.writing)
	f.writing = nil
	f.startWrite()
}

// holds tells whether a value is on the disk.
func (f *termFile) holds(s *election.Saved) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.saved.Equal(s)
}

// wait returns nil once the newest value is on the disk.
func (f *termFile) wait(ctx context.Context) error {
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
