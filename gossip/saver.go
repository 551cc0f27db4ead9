package gossip

import (
	"slices"
	"time"
)

const (
	saveRetry    = time.Second     // delay before a failed write is retried
	lastSaveWait = 5 * time.Second // how long a stopping node waits for the final write
)

// startSaver starts the only goroutine that writes the roster file and the versions file. The
// returned function triggers a final write, and waits for it for up to lastSaveWait.
func (r *runner) startSaver() (stop func()) {
	stopping, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		r.keepFiles(stopping)
	}()
	return func() {
		close(stopping)
		select {
		case <-done:
		case <-time.After(lastSaveWait):
			r.g.cfg.Logger.Error("stopping without saving the member list: the disk does not respond")
		}
	}
}

// keepFiles writes the files when they have changed, and repeats writes that fail.
func (r *runner) keepFiles(stopping <-chan struct{}) {
	cfg := &r.g.cfg
	var retry <-chan time.Time // nil: the last writes succeeded
	var roster *savedRoster
	for last := false; !last; {
		changed := r.changed
		if retry != nil {
			changed = nil
		}
		select {
		case <-changed:
		case <-retry:
		case <-stopping:
			last = true
		}
		r.mu.Lock()
		if r.unsaved {
			roster, r.unsaved = &savedRoster{entries: r.roster, rejoins: r.rejoins}, false
			if !r.lacksCluster {
				roster.version = Version
			}
			for _, e := range r.roster {
				if e.Writer == cfg.Writer || slices.Contains(r.earlierRuns, e.Writer) {
					roster.runs = append(roster.runs, e.Writer)
				}
			}
		}
		r.mu.Unlock()
		var err error
		if roster != nil {
			err = saveRoster(cfg.RosterFile, cfg.Cluster, *roster)
		}
		if err == nil {
			roster, err = nil, r.versions.save(cfg.versionsFile(), r.g.View().Known)
		}
		if err == nil {
			retry = nil
			continue
		}
		if retry == nil {
			cfg.Logger.Error("cannot save the member list; retrying every second", "err", err)
		}
		retry = time.After(saveRetry)
	}
}

// wakeSaver tells the saver goroutine that there is something to write. It does not block.
func (r *runner) wakeSaver() {
	select {
	case r.changed <- struct{}{}:
	default:
	}
}
