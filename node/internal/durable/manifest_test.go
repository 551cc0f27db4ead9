package durable

import (
	"encoding/hex"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/clock/refill"
)

var someSizes = map[uint64]int64{7: 20, 9: 4}

func TestTheManifestKeepsItsBytes(t *testing.T) {
	const magic, files = "0a044f434a31", "20072814" + "20092804"
	if got, want := hex.EncodeToString(encodeManifest(someSizes)[4:]), "0000000e"+magic+files; got != want { // after the checksum
		t.Errorf("got %s, want %s", got, want)
	}
	for name, fields := range map[string]string{"retired fields": magic + "10001800" + files, "an unknown field": magic + files + "32016e"} {
		b, _ := hex.DecodeString(fields)
		if got, ok := decodeManifest(append(appendRecord(nil, b), "an old end"...)); !ok || !maps.Equal(got, someSizes) {
			t.Errorf("with %s: %v, %v", name, got, ok)
		}
	}
}

func FuzzManifest(f *testing.F) {
	f.Add(encodeManifest(someSizes)[recordHeader:])
	f.Fuzz(func(t *testing.T, b []byte) {
		decodeManifest(b)
		if first, ok := decodeManifest(appendRecord(nil, b)); ok {
			if second, _ := decodeManifest(encodeManifest(first)); !maps.Equal(first, second) {
				t.Errorf("%v became %v", first, second)
			}
		}
	})
}

func openCommitter(t *testing.T, dir string) (*Committer, *Journal) {
	log := slog.New(slog.DiscardHandler)
	j := NewJournal(dir, log)
	c := New(Config{Journal: j, Refill: refill.New(refill.Config{}), Wall: time.Now, Logger: log})
	c.Open()
	t.Cleanup(j.Close)
	return c, j
}

func TestTheRetiredMarkIsDeleted(t *testing.T) {
	path := filepath.Join(t.TempDir(), "mark")
	must(t, os.WriteFile(path, []byte("old"), 0o600))
	c, _ := openCommitter(t, filepath.Dir(path))
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) || !c.Intact() {
		t.Errorf("the file: %v; the journal is intact: %v", err, c.Intact())
	}
}
