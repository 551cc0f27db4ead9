package node

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/persist"
)

const (
	lastToldEvery = 3 * time.Second
	// lastIdle ends a stop while no store takes anything. Calls of KV and Redis end before: it is for a disk that hangs.
	lastIdle = 2 * time.Minute

	incomplete = "stopped before the final snapshot was complete; unsaved usage is lost unless another node is running"
)

// awaitLast waits for the last snapshot, as long as it goes on, and tells the log and systemd how far it is.
func (k *keeper) awaitLast(done <-chan error) error {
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
			s := k.snapshots.Stats()
			if all := valuesWritten(&s); all != written {
				written, moved = all, now
			}
			if now.Sub(moved) >= lastIdle { // the goroutine may outlive Run: nothing ends a write to such a disk
				return fmt.Errorf("%s: %s, with no progress for %v", incomplete, k.lastSoFar(s.Finishing), lastIdle)
			}
			k.n.log.Info("writing the final snapshot: " + k.lastSoFar(s.Finishing))
			notifyStillStopping()
		}
	}
}

// lastSoFar is how far the last snapshot is, in plain words.
func (k *keeper) lastSoFar(f persist.Finishing) string {
	where := "in " + f.Store
	if f.Store == "disk" || !k.stores.Shared { // a disk that has KV's place has its name, too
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
