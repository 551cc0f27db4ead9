package node

import (
	"errors"
	"os"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestUnusableStoredDataIsRecordedAsDropped(t *testing.T) {
	c := fixture.Config(t)
	if err := os.WriteFile(c.DataFile("clock"), []byte("garbage"), 0o600); err != nil {
		t.Fatal(err)
	}
	n := startNode(t, c)
	n.keepAside("key", []byte("garbage"), errors.New("damaged"))
	n.Scrape(t, `data_dropped_total{kind="clock",reason="invalid"} 1`, `data_dropped_total{kind="segment",reason="invalid"} 1`)
}
