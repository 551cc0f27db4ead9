package storage

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/persist"
)

const (
	lastToldEvery = 3 * time.Second
	// lastIdle is how long a stopping node waits for a final snapshot that makes no progress. Calls
	// to KV and Redis time out sooner, so this bound matters only for a hung disk.
	lastIdle = 2 * time.Minute

	incomplete = "stopped before the final snapshot was complete; unsaved usage is lost unless another node is running"
)

// awaitLast waits for the final snapshot for as long as it makes progress, and reports that
// progress to the log and to systemd.
func (s *Service) awaitLast(done <-chan error) error {
	tick := time.NewTicker(lastToldEvery)
	defer tick.Stop()
	written, moved := uint64(0), time.Now()
	for {
		select {
		case err := <-done:
			if err != nil {
				return fmt.Errorf("%s: %w", incomplete, err)
			}
			return nil
		case now := <-tick.C:
			stats := s.snapshots.Stats()
			if all := valuesWritten(&stats); all != written {
				written, moved = all, now
			}
			if now.Sub(moved) >= lastIdle { // the snapshot goroutine may outlive Run, because a write to a hung disk cannot be canceled
				return fmt.Errorf("%s: %s, with no progress for %v", incomplete, s.lastSoFar(stats.Finishing), lastIdle)
			}
			s.cfg.Logger.Info("writing the final snapshot: " + s.lastSoFar(stats.Finishing))
			s.cfg.StillStopping()
		}
	}
}

// lastSoFar describes the progress of the final snapshot, for the log and for errors.
func (s *Service) lastSoFar(f persist.Finishing) string {
	where := "in " + f.Store
	if f.Store == "disk" || !s.stores.Shared { // a local store that stands in for KV also has KV's name, so the name alone is not enough
		where = "on disk"
	}
	if f.Of == 0 {
		return "waiting for a store to respond"
	}
	return fmt.Sprintf("%d of %d segments are %s", f.Segments, f.Of, where)
}

func valuesWritten(s *persist.Stats) (sum uint64) {
	for i := range s.Stores {
		sum += s.Stores[i].Written
	}
	return sum
}
