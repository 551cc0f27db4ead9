package model_test

import (
	"fmt"
	"math"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/internal/tests/model"
)

func TestSeedFixesTheShardsAndSnapshotsOfANode(t *testing.T) {
	if harness.HasRaceDetector() {
		t.Skip("the race detector shuffles goroutines, whose order no seed fixes")
	}
	play := func(seed uint64) (order string, saved time.Time) {
		history{nodes: 1, seed: seed}.playFound(t, []model.Limit{quota("a", 5, "day", "")}, func(s scenario) {
			for i := range 10 {
				s.org = fmt.Sprint("org", i)
				s.take(1)
			}
			keys, _ := s.node().Limiter.BucketKeys(s.node().Limiter.Find(s.name), 0, math.MaxInt)
			order = fmt.Sprint(keys)
			for before := s.storedFiles(); s.storedFiles() == before && time.Now().Minute() == 0; {
				s.sleep(50 * time.Millisecond)
			}
			saved = time.Now()
		})
		return order, saved
	}
	order, saved := play(1)
	if again, at := play(1); again != order || !at.Equal(saved) {
		t.Errorf("the keys %s were saved at %v, but in a replay %s at %v", order, saved, again, at)
	}
	if other, at := play(2); other == order || at.Equal(saved) {
		t.Errorf("the keys %s were saved at %v, and with another seed %s at %v", order, saved, other, at)
	}
}

// storedFiles counts the snapshot files in the current node's data directory.
func (w *world) storedFiles() int {
	files, err := filepath.Glob(filepath.Join(w.node().Config.DataDir, "snapshots", "*"))
	w.check(err)
	return len(files)
}
