package durable

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

var sample = entry{at: time.UnixMilli(1), clock: crdt.Readings{2, 3, 4}, batches: []Batch{{4, []byte("plan")}, {1, []byte("bucket")}}}

func TestJournalGoldenBytes(t *testing.T) {
	const want = "4f434a31f535e62d000000350100000000000000010000000000000002000000000000000300000000000000040400000004706c616e01000000066275636b6574"
	if got := hex.EncodeToString(appendRecord([]byte(fileMagic), sample.encode()[0])); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzEntry(f *testing.F) {
	f.Add(sample.encode()[0])
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, err := decodeEntry(b); err == nil && !slices.EqualFunc(e.encode(), [][]byte{b}, bytes.Equal) {
			t.Errorf("%x decodes to %+v", b, e)
		}
	})
}

func FuzzRecords(f *testing.F) {
	f.Add(appendRecord(appendRecord(nil, []byte("a")), []byte("bc")))
	f.Fuzz(func(t *testing.T, b []byte) {
		read := 0
		_, skipped, err := readRecords(bytes.NewReader(append([]byte(fileMagic), b...)), int64(len(b)/2), func(entry []byte) {
			record := appendRecord(nil, entry)
			read += len(record)
			if !bytes.Contains(b, record[:4]) || !bytes.Contains(b, entry) { // its length may have been repaired
				t.Errorf("entry %x was not written", entry)
			}
		})
		if err != nil || read+int(skipped) != len(b) {
			t.Errorf("of %d bytes, %d were read and %d skipped: %v", len(b), read, skipped, err)
		}
	})
}
