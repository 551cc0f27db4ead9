package node

import (
	"context"
	"errors"
	"io/fs"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/persist/datafile"
)

const (
	// syncEvery is how often the clock file is synced. Correctness does not depend on the sync, but without it the page cache would hide a hung device.
	syncEvery = 30 * time.Second
	// diskPatience is how long a write may take before an error is logged, and how long a stopping node waits for a write.
	diskPatience = 5 * time.Second
)

// diskWriter is the state of the goroutine that writes the clock, the votes and the limits. Nothing waits for it while the node runs.
type diskWriter struct {
	wake chan struct{}
	// since is the start of the oldest write that has not succeeded yet; nil: there is none.
	since atomic.Pointer[time.Time]
}

// stall records the start time of a write. If an earlier write has not succeeded, its start time is kept.
func (d *diskWriter) stall() {
	now := time.Now()
	d.since.CompareAndSwap(nil, &now)
}

// stalled returns how long writes have been hanging or failing, rounded down to whole seconds.
func (d *diskWriter) stalled() time.Duration {
	if since := d.since.Load(); since != nil {
		return time.Since(*since).Truncate(time.Second)
	}
	return 0
}

// saveSoon wakes the disk writer if a vote or a change of the limits is unsaved, or if the number of voters has changed. The log of strict limits saves
// its voters immediately, and after a crash the refill clock must have the same voters. The parameter is the refill state of the previous tick.
func (n *Node) saveSoon(before *refill.Authority) {
	had, _ := before.Votes()
	voters, _ := n.refill.State.Load().Votes()
	if voters != had || n.refill.Unsaved() || n.history.Unsaved() {
		select {
		case n.disk.wake <- struct{}{}:
		default:
		}
	}
}

// keepFiles runs writeFiles on a goroutine until ctx ends. Node.Run starts it under the name "disk". If the disk hangs, that goroutine outlives keepFiles,
// because a blocked write cannot be canceled.
func (n *Node) keepFiles(ctx context.Context) {
	done := inBackground(func() { n.writeFiles(ctx) })
	<-ctx.Done()
	if !awaitDisk(done) {
		n.log.Error("stopping without saving the refill clock: the disk does not respond")
	}
}

// writeFiles saves the files every clockEvery, whenever saveSoon wakes it, and a last time when ctx ends.
func (n *Node) writeFiles(ctx context.Context) {
	tick := time.NewTicker(clockEvery)
	defer tick.Stop()
	wake, synced := n.disk.wake, time.Now()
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
		wake = n.disk.wake
		if !n.saveFiles(write) {
			wake = nil // ignore wake-ups until the next tick has tried again
		}
	}
}

// saveFiles writes the clock, the votes and the limits, and reports whether all writes succeeded.
func (n *Node) saveFiles(write func(string, []byte, fs.FileMode) error) bool {
	if n.cfg.DataDir == "" {
		return n.writeVotes() == nil // without a data directory, a vote takes effect once it is recorded in memory
	}
	n.disk.stall()
	slow := time.AfterFunc(diskPatience, func() {
		n.log.Error("the disk does not respond; ordinary limits are still served, but recent changes may not survive a restart", "dir", n.cfg.DataDir)
	})
	defer slow.Stop()
	if err := errors.Join(n.writeClock(write), n.history.Save()); err != nil {
		return false
	}
	n.disk.since.Store(nil)
	return true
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
