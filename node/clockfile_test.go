package node

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/persist/datafile"
)

// What a node saves is dated by the time that its quotas go by: the next start counts from there.
func TestTheClockOnDiskIsDatedByTheNodesTime(t *testing.T) {
	cfg := config.Default()
	cfg.DataDir, cfg.NoListen, cfg.WallAhead = t.TempDir(), true, time.Hour
	n, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	n.writeClock(datafile.Write)
	k, ok := n.readClock()
	if saved := time.UnixMilli(k.SavedMS); !ok || saved.Sub(began) < 59*time.Minute || time.Until(saved) > 61*time.Minute {
		t.Errorf("dated %v ahead of the machine's clock, want an hour", time.Until(saved))
	}
}
