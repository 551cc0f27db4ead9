package storage_test

import (
	"cmp"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/store/history"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/persist/datafile"
	"github.com/openclaw/edge/testnet/program"
)

// newFiles returns a Files for the parts of a node that does not run, and that node's refill clock.
func newFiles(t *testing.T, c config.Config) (*storage.Files, *refill.Clock) {
	t.Helper()
	n, err := inside.New(c)
	if err != nil {
		t.Fatal(err)
	}
	parts, log := n, cmp.Or(c.Logger, slog.Default())
	return storage.NewFiles(storage.FilesConfig{
		Settings: &c, Refill: parts.Refill(), Limiter: n.Limiter, Reservations: n.Reservations, History: history.New(log, n.Now), Logger: log,
		Dropped: parts.Dropped(),
	}), parts.Refill()
}

// The saved clock is dated by the time that the node's quotas use, because the next start counts
// from there.
func TestTheClockOnDiskIsDatedByTheNodesTime(t *testing.T) {
	cfg := config.Default()
	cfg.DataDir, cfg.NoListen, cfg.WallAhead = t.TempDir(), true, time.Hour
	f, _ := newFiles(t, cfg)
	began := time.Now()
	f.WriteClock(datafile.Write)
	k, ok := f.ReadClock()
	if saved := time.UnixMilli(k.SavedMS); !ok || saved.Sub(began) < 59*time.Minute || time.Until(saved) > 61*time.Minute {
		t.Errorf("dated %v ahead of the machine's clock, want an hour", time.Until(saved))
	}
}

func TestADiskThatFailsIsToldOnce(t *testing.T) {
	var log program.Output
	c := fixture.Config(t)
	c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	c.DataDir = filepath.Join(c.DataDir, "later")
	f, _ := newFiles(t, c)
	inTheWay := func() {
		if err := os.WriteFile(c.DataDir, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	inTheWay()
	for range 3 {
		f.WriteClock(datafile.Write)
		if strings.Count(log.String(), "cannot save the refill clock") != 1 {
			t.Errorf("told %s", log.String())
		}
	}
	if err := os.Remove(c.DataDir); err != nil {
		t.Fatal(err)
	}
	f.WriteClock(datafile.Write)
	if err := os.RemoveAll(c.DataDir); err != nil {
		t.Fatal(err)
	}
	inTheWay()
	f.WriteClock(datafile.Write)
	if strings.Count(log.String(), "cannot save the refill clock") != 2 {
		t.Errorf("a second time: %s", log.String())
	}
}

func TestAVoteCountsOnlyOnceItIsSaved(t *testing.T) {
	c := fixture.Config(t)
	f, clock := newFiles(t, c)
	clock.MarkSaved(refill.Saved{Progress: refill.Progress{Epoch: 1}}) // differs from what the node knows
	obstacle := c.DataFile(storage.VotesFile + datafile.Unfinished)
	if err := os.MkdirAll(filepath.Join(obstacle, "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	if f.SaveFiles(datafile.Write) || !clock.Unsaved() || !f.IsStalled() {
		t.Error("a failed write counts")
	}
	os.RemoveAll(obstacle)
	if !f.SaveFiles(datafile.Write) || clock.Unsaved() || f.IsStalled() {
		t.Error("the write was not repeated")
	}
}
