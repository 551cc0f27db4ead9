// Package backup is the file format of a backup: the batches that the replicated collections save,
// and when they were saved.
//
//	┌────────┬─────────┬────────┬────────┬─ any number of times ───┬────────┬──────────────────┐
//	│ "OCbk" │ version │ length │ header │ kind   │ length │ batch │ "OCen" │ SHA-256 of all   │
//	│        │ 1 byte  │ uint32 │ JSON   │ 1 byte │ uint32 │       │        │ bytes before it  │
//	└────────┴─────────┴────────┴────────┴─────────────────────────┴────────┴──────────────────┘
//
// Lengths are big-endian. Later versions may add fields to the header without a new version number.
// Every version ends with the checksum, so that a client can verify a download without knowing the
// format.
package backup

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/openclaw/edge/crdt"
)

const (
	magic     = "OCbk"
	endMarker = "OCen"
	version   = 1
)

// MaxSize is the size of the largest backup, in bytes. A node holds a backup in memory while it
// restores it.
const MaxSize int64 = 4 << 30

var (
	errNotABackup    = errors.New(`this file was not written by "openclaw-edge backup"; if it is compressed, decompress it first`)
	errInvalidHeader = errors.New("the backup is damaged: its header is invalid")
)

// Header says where and when a backup was made.
type Header struct {
	Cluster  string        `json:"cluster"`
	Node     string        `json:"node"`
	Time     time.Time     `json:"time"`
	Readings crdt.Readings `json:"readings"` // the refill clock's readings at Time

	IsPartial bool   `json:"partial,omitempty"` // the node knew that its data was incomplete
	Lacks     string `json:"lacks,omitempty"`   // why, or which members of a minority it lacked; for people
}

// ReadingsAt returns what the refill clock of the backup's cluster would read at a time, had it run
// on at full speed.
func (h *Header) ReadingsAt(now time.Time) crdt.Readings {
	readings, age := h.Readings, min(max(0, now.Sub(h.Time)), maxReading)
	for p := range readings {
		readings[p] += crdt.Instant(age)
	}
	return readings
}

// Batch is what a collection's Save method has emitted.
type Batch struct {
	Kind uint8 // the collection's replica.Kind.ID
	Data []byte
}

// Writer writes a backup. After an error, the output has no end marker, so Read rejects it.
type Writer struct {
	out  io.Writer
	sum  hash.Hash
	room int64 // bytes that may still be written before the checksum
}

// NewWriter writes the header.
func NewWriter(out io.Writer, h Header) (*Writer, error) {
	header, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	w := &Writer{out: out, sum: sha256.New(), room: MaxSize - sha256.Size}
	if err := w.write([]byte(magic)); err != nil {
		return nil, err
	}
	return w, w.Add(Batch{version, header})
}

// Add writes a batch.
func (w *Writer) Add(b Batch) error {
	if err := w.write(binary.BigEndian.AppendUint32([]byte{b.Kind}, uint32(len(b.Data)))); err != nil {
		return err
	}
	return w.write(b.Data)
}

// Finish writes the end marker and the checksum.
func (w *Writer) Finish() error {
	if err := w.write([]byte(endMarker)); err != nil {
		return err
	}
	_, err := w.out.Write(w.sum.Sum(nil))
	return err
}

func (w *Writer) write(b []byte) error {
	if w.room -= int64(len(b)); w.room < 0 {
		return fmt.Errorf("the backup exceeds %d GiB, the maximum that can be restored", MaxSize>>30)
	}
	w.sum.Write(b)
	_, err := w.out.Write(b)
	return err
}

// maxReading keeps sums of readings and ages from overflowing. It is 73 years.
const maxReading = 1 << 61

func (h *Header) valid() bool {
	for _, r := range h.Readings {
		if r < 0 || r > maxReading {
			return false
		}
	}
	return h.Time.Unix() > 0
}
