package storage

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/store/history"
	"github.com/openclaw/edge/persist/datafile"
)

const (
	// syncEvery is how often the clock file is synced. Correctness does not depend on the sync, but
	// without it the page cache would hide a hung device.
	syncEvery = 30 * time.Second
	// diskPatience is how long a write may take before an error is logged, and how long a stopping
	// node waits for a write.
	diskPatience = 5 * time.Second
)

// FilesConfig holds the parts of a node that Files uses. All are required.
type FilesConfig struct {
	Settings     *config.Config // never modified; DataDir may change until the files are first read or written
	Refill       *refill.Clock
	Limiter      *limiter.Limiter
	Reservations *reserve.Reservations
	History      *history.History
	Logger       *slog.Logger
	Dropped      *dropped.Recorder
}

// Files saves the refill clock, the votes, the shares of quotas and the limits in the data
// directory. Nothing waits for its writes while the node runs.
type Files struct {
	cfg  FilesConfig
	wake chan struct{}
	// since is the start of the oldest write that has not succeeded yet; nil: there is none.
	since atomic.Pointer[time.Time]

	shares shares
	local  []*localFile

	clockUnsaved bool // the last write of the clock failed; owned by the goroutine of writeFiles
}

// NewFiles returns a Files. It does not access the disk.
func NewFiles(cfg FilesConfig) *Files {
	return &Files{cfg: cfg, wake: make(chan struct{}, 1)}
}

// Stall records the start time of a write. If an earlier write has not succeeded, its start time is
// kept.
func (f *Files) Stall() {
	now := time.Now()
	f.since.CompareAndSwap(nil, &now)
}

// Stalled returns how long writes have been hanging or failing, rounded down to whole seconds.
func (f *Files) Stalled() time.Duration {
	if since := f.since.Load(); since != nil {
		return time.Since(*since).Truncate(time.Second)
	}
	return 0
}

// SaveSoon wakes the disk writer if a vote or a change of the limits is unsaved, or if a share or
// the number of voters has changed. The log of strict limits saves its voters immediately, and
// after a crash the refill clock must have the same voters. Call it on every tick, with the refill
// state of the previous tick.
func (f *Files) SaveSoon(before *refill.Authority) {
	had, _ := before.Votes()
	voters, _ := f.cfg.Refill.State.Load().Votes()
	hasNewShares := f.noteShares()
	if voters != had || hasNewShares || f.cfg.Refill.Unsaved() || f.cfg.History.Unsaved() {
		select {
		case f.wake <- struct{}{}:
		default:
		}
	}
}

// Run runs writeFiles on a goroutine until ctx ends. If the disk hangs, that goroutine outlives Run,
// because a blocked write cannot be canceled.
func (f *Files) Run(ctx context.Context) {
	done := inBackground(func() { f.writeFiles(ctx) })
	<-ctx.Done()
	if !awaitDisk(done) {
		f.cfg.Logger.Error("stopping without saving the refill clock: the disk does not respond")
	}
}

// writeFiles saves the files every clockEvery, whenever SaveSoon wakes it, and a last time when ctx
// ends.
func (f *Files) writeFiles(ctx context.Context) {
	tick := time.NewTicker(clockEvery)
	defer tick.Stop()
	wake, synced := f.wake, time.Now()
	for last := false; !last; {
		select {
		case <-wake:
		case <-tick.C:
		case <-ctx.Done():
			last = true
		}
		if errors.Is(context.Cause(ctx), gossip.ErrForgotten) { // the files are about to be moved aside
			return
		}
		write := datafile.Write
		if wake == nil || time.Since(synced) >= syncEvery {
			write, synced = datafile.WriteSynced, time.Now()
		}
		wake = f.wake
		if !f.saveFiles(write) {
			wake = nil // ignore wake-ups until the next tick has tried again
		}
	}
}

// saveFiles writes the clock, the votes, the limits and the local states, and reports whether all
// writes succeeded.
func (f *Files) saveFiles(write func(string, []byte, fs.FileMode) error) bool {
	if f.cfg.Settings.DataDir == "" {
		return f.writeVotes() == nil // without a data directory, a vote takes effect once it is recorded in memory
	}
	f.Stall()
	slow := time.AfterFunc(diskPatience, func() {
		f.cfg.Logger.Error("the disk does not respond; ordinary limits are still served, but recent changes may not survive a restart", "dir", f.cfg.Settings.DataDir)
	})
	defer slow.Stop()
	if err := errors.Join(f.writeClock(write), f.cfg.History.Save(), f.saveLocalStates(write)); err != nil {
		return false
	}
	f.since.Store(nil)
	return true
}

// RemoveFile removes a file, and ignores errors. If the disk hangs, it returns after a few seconds.
func RemoveFile(path string) {
	awaitDisk(inBackground(func() { os.Remove(path) }))
}

// inBackground runs f on a goroutine, and closes done when it has returned.
func inBackground(f func()) (done chan struct{}) {
	done = make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	return done
}

// awaitDisk reports whether done is closed within diskPatience.
func awaitDisk(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-time.After(diskPatience):
		return false
	}
}
