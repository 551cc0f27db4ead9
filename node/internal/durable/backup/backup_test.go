package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

var (
	header  = Header{Cluster: "prod", Node: "edge-1", Time: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Readings: crdt.Readings{1, 2, 3}}
	batches = []Batch{{1, []byte("buckets")}, {4, []byte("plans")}}
)

const goldenBody = "OCbk\x01\x00\x00\x00\x53" + `{"cluster":"prod","node":"edge-1","time":"2026-01-02T03:04:05Z","readings":[1,2,3]}` +
	"\x01\x00\x00\x00\x07buckets\x04\x00\x00\x00\x05plansOCen"

func withChecksum(body string) []byte {
	sum := sha256.Sum256([]byte(body))
	return append([]byte(body), sum[:]...)
}

func encode(t *testing.T, h Header, batches []Batch) []byte {
	t.Helper()
	var file bytes.Buffer
	w, err := NewWriter(&file, h)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range batches {
		if err := w.Add(b); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Finish(); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestGoldenBytes(t *testing.T) {
	golden := withChecksum(goldenBody)
	if got := encode(t, header, batches); !bytes.Equal(got, golden) {
		t.Errorf("encoded:\n%s", hex.Dump(got))
	}
	if h, got, err := Decode(golden); err != nil || h != header || !reflect.DeepEqual(got, batches) {
		t.Errorf("decoded: %v, %v, %v", h, got, err)
	}
}

func TestEveryTruncationAndBitFlipIsRejected(t *testing.T) {
	file := withChecksum(goldenBody)
	for i := range file {
		if _, _, err := Decode(file[:i]); err == nil || i > 0 && !strings.Contains(err.Error(), "truncated") {
			t.Errorf("first %d bytes: %v", i, err)
		}
		damaged := slices.Clone(file)
		damaged[i] ^= 1
		if _, _, err := Decode(damaged); err == nil || i >= len(magic) && !strings.Contains(err.Error(), "damaged") {
			t.Errorf("bit flipped in byte %d: %v", i, err)
		}
	}
}

func TestErrorsSayWhy(t *testing.T) {
	for want, file := range map[string][]byte{
		"is empty":             nil,
		"decompress it first":  []byte("\x1f\x8b\x08"),
		"format version 2":     withChecksum(strings.Replace(goldenBody, "OCbk\x01", "OCbk\x02", 1)),
		"header is invalid":    withChecksum(strings.Replace(goldenBody, "[1,2,3]", "[-1, 2]", 1)),
		"a batch has a length": withChecksum(strings.Replace(goldenBody, "\x05plans", "\x06plans", 1)),
	} {
		if _, _, err := Decode(file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestWriterRejectsWhatCouldNotBeRestored(t *testing.T) {
	w, err := NewWriter(io.Discard, header)
	if err != nil {
		t.Fatal(err)
	}
	w.room = 10
	if w.Add(batches[0]) == nil || w.Finish() == nil {
		t.Error("a backup beyond the bound was written")
	}
}

func TestReceiveStopsEarlyInAWrongFile(t *testing.T) {
	zeros := make([]byte, 4<<20)
	unfinished := strings.TrimSuffix(goldenBody, "OCen")
	for start, want := range map[string]string{
		"\x1f\x8b\x08":                   "decompress it first",
		"OCbk\x02":                       "format version 2",
		"OCbk\x01":                       "header is invalid",
		"OCbk\x01\x7f":                   "header is invalid",
		unfinished:                       "too many batches",
		unfinished + "some text":         "a batch has a length",
		string(withChecksum(goldenBody)): "continues after its end",
	} {
		rest := bytes.NewReader(zeros)
		_, err := Read(io.MultiReader(strings.NewReader(start), rest), func(Header, Batch) {})
		if read := len(zeros) - rest.Len(); err == nil || !strings.Contains(err.Error(), want) || read > 1<<20 {
			t.Errorf("%q: got %v after %d bytes, want %q", start, err, read, want)
		}
	}
}

// The fuzzer cannot guess a checksum, so the test adds it.
func FuzzDecode(f *testing.F) {
	f.Add(goldenBody)
	f.Fuzz(func(t *testing.T, body string) {
		Decode([]byte(body))
		file := withChecksum(body)
		h, batches, err := Decode(file)
		if err != nil {
			return
		}
		h.Time = h.Time.UTC()
		if h.Time.Year() > 9999 {
			return
		}
		if h2, batches2, err := Decode(encode(t, h, batches)); err != nil || h2 != h || !reflect.DeepEqual(batches2, batches) {
			t.Errorf("%v, %v became %v, %v, %v", h, batches, h2, batches2, err)
		}
	})
}
