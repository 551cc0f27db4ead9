package durable

import (
	"encoding/hex"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/openclaw/edge/node/refill"
)

var aMark = mark{[]byte("n"), Snapshot{Writer: 300, Values: 2}, map[uint64]int64{7: 20, 9: 4}}

func TestTheMarkKeepsItsBytes(t *testing.T) {
	const want = "00000010" + "0a016e" + "10ac02" + "1802" + "20072814" + "20092804" // after the checksum
	b := aMark.encode()
	if got := hex.EncodeToString(b[4:]); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	later := append(appendRecord(nil, append(b[recordHeader:], "\x32\x03new"...)), "an old end"...)
	if got, ok := decodeMark(later); !ok || !reflect.DeepEqual(got, aMark) {
		t.Errorf("with an unknown field: %+v, %v", got, ok)
	}
}

func FuzzMark(f *testing.F) {
	f.Add(aMark.encode()[recordHeader:])
	f.Fuzz(func(t *testing.T, b []byte) {
		decodeMark(b)
		if first, ok := decodeMark(appendRecord(nil, b)); ok {
			if second, _ := decodeMark(first.encode()); !reflect.DeepEqual(first, second) {
				t.Errorf("%+v became %+v", first, second)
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

func TestAMarkIsReadOnceAndOnlyWithItsFiles(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		dir := t.TempDir()
		m := mark{aMark.note, aMark.snapshot, map[uint64]int64{7: int64(len(fileMagic))}}
		must(t, os.WriteFile(filepath.Join(dir, markFile), m.encode(), 0o600))
		if !deleted {
			must(t, os.WriteFile(filepath.Join(dir, "00000007"), []byte(fileMagic+"torn"), 0o600))
		}
		for _, valid := range []bool{!deleted, false} {
			c, _ := openCommitter(t, dir)
			if note, needs := c.Mark(); (note != nil) != valid || (needs == m.snapshot) != valid {
				t.Errorf("deleted: %v, valid: %v, but the mark is %q, %v", deleted, valid, note, needs)
			}
		}
	}
}
