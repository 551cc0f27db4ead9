package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
)

// Bounds that are far above what a node writes.
const (
	maxHeaderSize = 64 << 10
	maxBatchSize  = 16 << 20
	maxBatches    = 1 << 17 // a backup of MaxSize has about 16,000; without a bound, a stream of zeros would read as endless empty batches
)

// Read passes each batch of a backup to visit, which may keep it. The batches are verified only
// once Read has returned without an error. It stops at the first bytes that cannot belong to a
// backup, so that a wrong file is never held in memory.
func Read(in io.Reader, visit func(Header, Batch)) (Header, error) {
	r := receiver{in: in, sum: sha256.New()}
	h, err := r.header()
	if err != nil {
		return h, err
	}
	for range maxBatches {
		prefix, err := r.next(len(endMarker))
		if err != nil {
			return h, err
		}
		if string(prefix) == endMarker {
			return h, r.verify()
		}
		b, err := r.batch(prefix)
		if err != nil {
			return h, err
		}
		visit(h, b)
	}
	return h, errors.New("the backup is damaged: it has too many batches")
}

// Decode verifies a whole backup, and returns its contents.
func Decode(file []byte) (h Header, batches []Batch, err error) {
	h, err = Read(bytes.NewReader(file), func(_ Header, b Batch) { batches = append(batches, b) })
	return h, batches, err
}

type receiver struct {
	in   io.Reader
	sum  hash.Hash // of the bytes that were read
	size int64
}

func (r *receiver) header() (h Header, _ error) {
	prefix, err := r.next(len(magic) + 5)
	switch {
	case !bytes.HasPrefix([]byte(magic), prefix[:min(len(prefix), len(magic))]):
		return h, errNotABackup
	case err != nil:
		return h, err
	case prefix[len(magic)] != version:
		return h, fmt.Errorf("the backup is damaged, or has format version %d while this node supports version %d; if a later release made it, upgrade the node", prefix[len(magic)], version)
	}
	size := binary.BigEndian.Uint32(prefix[len(magic)+1:])
	if size > maxHeaderSize {
		return h, errInvalidHeader
	}
	data, err := r.next(int(size))
	if err == nil && (json.Unmarshal(data, &h) != nil || !h.valid()) {
		return h, errInvalidHeader
	}
	return h, err
}

// batch reads the rest of a batch. prefix has its kind, and all but the last byte of its length.
func (r *receiver) batch(prefix []byte) (Batch, error) {
	last, err := r.next(1)
	if err != nil {
		return Batch{}, err
	}
	size := binary.BigEndian.Uint32(append(prefix[1:], last...))
	if size > maxBatchSize {
		return Batch{}, fmt.Errorf("the backup is damaged: a batch has a length of %d bytes", size)
	}
	data, err := r.next(int(size))
	return Batch{prefix[0], data}, err
}

// verify reads what follows the end marker.
func (r *receiver) verify() error {
	want := r.sum.Sum(nil)
	got, err := r.next(sha256.Size + 1)
	switch {
	case len(got) < sha256.Size:
		return err
	case len(got) > sha256.Size:
		return errors.New("the backup is damaged: the file continues after its end marker and checksum")
	case !bytes.Equal(got, want):
		return errors.New("the backup is damaged: its checksum does not match")
	}
	return nil
}

// next reads n bytes. If the file has fewer, it returns those and an error.
func (r *receiver) next(n int) ([]byte, error) {
	part := make([]byte, n)
	got, err := io.ReadFull(r.in, part)
	r.sum.Write(part[:got])
	r.size += int64(got)
	switch {
	case !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
	case r.size == 0:
		err = errors.New("the backup is empty")
	default:
		err = fmt.Errorf("the backup is truncated or damaged: no end marker after %d bytes", r.size)
	}
	return part[:got], err
}
