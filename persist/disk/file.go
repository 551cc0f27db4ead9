package disk

import (
	"encoding/binary"
	"errors"
	"io"
	"os"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/datafile"
)

// The format of a file. Numbers are big endian:
//
//	version (8) · 0 (8) · value · xxhash64 of all before (8)
//
// The first release stored the value's expiry time in the second number. It is now ignored.
const (
	headSize = 16
	sumSize  = 8
	maxFile  = persist.MaxValue + headSize + sumSize // only the beginning of a larger file is read
)

// writeFile writes a value, and syncs it with its directory.
func writeFile(path string, v persist.Value) error {
	head, sum := make([]byte, headSize), xxhash.New()
	binary.BigEndian.PutUint64(head, v.Version)
	_, _ = sum.Write(head) // it never fails
	_, _ = sum.Write(v.Data)
	return datafile.WritePartsSynced(path, 0o600, head, v.Data, sum.Sum(nil))
}

// readFile returns the version and the value in a file. If the file is damaged or has another
// format, the value is the whole content.
func readFile(path string) (version uint64, value []byte, err error) {
	b, err := datafile.Read(path, maxFile)
	if err != nil {
		return 0, nil, err
	}
	version, end := versionOf(b), len(b)-sumSize
	if end < headSize || xxhash.Sum64(b[:end]) != binary.BigEndian.Uint64(b[end:]) {
		return version, b, nil
	}
	return version, b[headSize:end], nil
}

// readHead returns the version and the size of the value in a file. It does not read the value.
func readHead(path string) (version uint64, size int, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	b := make([]byte, 8)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return 0, 0, err
	}
	return versionOf(b[:n]), max(0, int(info.Size())-headSize-sumSize), nil
}

// versionOf returns the version at the start of a file's content b, or 0 if b is too short.
func versionOf(b []byte) uint64 {
	if len(b) < 8 {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}
