package core

import (
	"os"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestADamagedClockFileIsRecordedAsDropped(t *testing.T) {
	c := fixture.Config(t)
	if err := os.WriteFile(c.DataFile("clock"), []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, c)
	n.Scrape(t, `data_dropped_total{kind="clock",reason="invalid"} 1`)
}
