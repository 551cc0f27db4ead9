package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// Bounds that are far above what a node writes.
const (
	maxHeaderSize = 64 << 10
	maxBatchSize  = 16 << 20
	maxBatches    = 1 << 17 // a backup of MaxSize has about 16,000; without a bound, a stream of zeros would read as endless empty batches
)

// Receive reads a file for Decode. It stops at the first bytes that cannot belong to a backup, so that a wrong file is never held in memory.
// A file that merely ends early is left for Decode to reject.
func Receive(in io.Reader) ([]byte, error) {
	r := receiver{in: in}
	if err := r.receive(); err != nil && !errors.Is(err, errEnded) {
		return nil, err
	}
	return bytes.Join(r.parts, nil), nil
}

var errEnded = errors.New("the file has ended")

type receiver struct {
	in    io.Reader
	parts [][]byte
}

func (r *receiver) receive() error {
	if err := r.receiveHeader(); err != nil {
		return err
	}
	for range maxBatches {
		prefix, err := r.next(5)
		if err != nil {
			return err
		}
		if bytes.HasPrefix(prefix, []byte(endMarker)) {
			// prefix already holds the checksum's first byte, so this read succeeds only if the file has trailing data.
			if _, err := r.next(sha256.Size); err != nil {
				return err
			}
			return errors.New("the backup is damaged: the file continues after its end marker and checksum")
		}
		size := binary.BigEndian.Uint32(prefix[1:])
		if size > maxBatchSize {
			return fmt.Errorf("the backup is damaged: a batch has a length of %d bytes", size)
		}
		if _, err := r.next(int(size)); err != nil {
			return err
		}
	}
	return errors.New("the backup is damaged: it has too many batches")
}

func (r *receiver) receiveHeader() error {
	prefix, err := r.next(len(magic) + 5)
	switch {
	case err != nil:
		return err
	case !bytes.HasPrefix(prefix, []byte(magic)):
		return errNotABackup
	case prefix[len(magic)] != version:
		return fmt.Errorf("the backup is damaged, or has format version %d while this node supports version %d; if a later release made it, upgrade the node", prefix[len(magic)], version)
	}
	size := binary.BigEndian.Uint32(prefix[len(magic)+1:])
	if size > maxHeaderSize {
		return errInvalidHeader
	}
	data, err := r.next(int(size))
	if h := new(Header); err == nil && (json.Unmarshal(data, h) != nil || !h.valid()) {
		return errInvalidHeader
	}
	return err
}

// next reads and keeps n bytes. If the file has fewer, it keeps those and returns errEnded.
func (r *receiver) next(n int) ([]byte, error) {
	part := make([]byte, n)
	got, err := io.ReadFull(r.in, part)
	r.parts = append(r.parts, part[:got])
	if err == io.EOF || err == io.ErrUnexpectedEOF { //nolint:errorlint // an error that wraps these is the reader's own
		err = errEnded
	}
	return part, err
}
