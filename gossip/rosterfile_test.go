package gossip

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/edge/gossip/protocol"
)

// An operator may open the file and save it. If that counted as damage, the node would not know its
// cluster any more.
func TestARosterFileSavedByAnEditorIsRead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "roster")
	if err := saveRoster(file, "openclaw", savedRoster{entries: []protocol.Entry{{Node: "edge-1"}, {Node: "edge-2"}}}); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, append([]byte("\ufeff"), bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...), 0o600); err != nil {
		t.Fatal(err)
	}
	if saved, err := loadRoster(file, "openclaw"); err != nil || len(saved.entries) != 2 {
		t.Errorf("%v %v", saved, err)
	}
}

func FuzzDecodeRoster(f *testing.F) {
	f.Add([]byte(`{"format":1,"cluster":"c","sum":0,"entries":[]}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		saved, err := decodeRoster(b, "c")
		if err != nil {
			return
		}
		protocol.New(protocol.Config{Announced: func(string, uint64) (int, bool) { return 0, false }}, time.Now(), saved.entries)
	})
}
