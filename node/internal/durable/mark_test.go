package durable

import (
	"encoding/hex"
	"errors"
	"log/slog"
	"os"
	"reflect"
	"sync/atomic"
	"testing"
	"testing/synctest"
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

func markedCommitter(t *testing.T) (*Committer, *Journal) {
	log := slog.New(slog.DiscardHandler)
	j := NewJournal(t.TempDir(), log)
	c := New(Config{Journal: j, Refill: refill.New(refill.Config{}), Wall: time.Now, Logger: log})
	c.Open()
	t.Cleanup(j.Close)
	must(t, c.SetMark([]byte("n")).Wait(t.Context()))
	return c, j
}

func TestRecordsAreSyncedUntilTheMarkIsDurablyRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, j := markedCommitter(t)
		var syncs atomic.Int32
		j.syncFile = func(*os.File) error { syncs.Add(1); return nil }
		confirmsUnsynced := func() bool {
			before := syncs.Load()
			return c.Record([]Batch{{Data: []byte("a")}})(t.Context()) == nil && syncs.Load() == before
		}
		if confirmsUnsynced() {
			t.Error("no sync with a mark")
		}
		j.syncDir = func(string) error { time.Sleep(time.Second); return errors.New("broken") }
		if c.SetMark(nil); confirmsUnsynced() {
			t.Error("no sync, although a power failure could bring the mark back")
		}
		j.syncDir = func(string) error { return nil }
		must(t, c.SetMark(nil).Wait(t.Context()))
		if !confirmsUnsynced() {
			t.Error("a record waits for a sync without a mark")
		}
		if c.PrepareMark(); confirmsUnsynced() {
			t.Error("no sync while a mark is being prepared")
		}
	})
}

func TestAMarkSurvivesATornWriteButNotADeletedFile(t *testing.T) {
	for _, deleted := range []bool{false, true} {
		_, j := markedCommitter(t)
		must(t, j.append([]byte("first")))
		if deleted {
			must(t, os.Remove(j.path(0)))
		}
		must(t, j.append([]byte("longer than the first")))
		b, err := os.ReadFile(j.path(0))
		must(t, errors.Join(err, os.WriteFile(j.path(0), append(b, "torn"...), 0o600)))
		if next, _ := reopen(j.dir); (next.marking.note == nil) != deleted {
			t.Errorf("deleted: %v, note: %q", deleted, next.marking.note)
		}
	}
}
