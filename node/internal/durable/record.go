package durable

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

// A journal file is fileMagic, and then a record for each entry. The checksum covers length and entry. Integers are big endian.
//
//	┌─────────────┬────────────┬───────┐
//	│ CRC-32C (4) │ length (4) │ entry │
//	└─────────────┴────────────┴───────┘
const (
	fileMagic    = "OCJ1"
	recordHeader = 8
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	errNewerFile = errors.New("the file was written by a newer version")
)

func appendRecord(dst, entry []byte) []byte {
	start := len(dst)
	dst = append(binary.BigEndian.AppendUint32(append(dst, 0, 0, 0, 0), uint32(len(entry))), entry...)
	binary.BigEndian.PutUint32(dst[start:], crc32.Checksum(dst[start+4:], castagnoli))
	return dst
}

// readRecords calls each with the entries of a file, and returns how many bytes were not part of an intact record. Those are normally the
// end of a write that a crash interrupted. It reads on behind a damaged entry. intact is the number of bytes before the first one.
func readRecords(r io.Reader, each func(entry []byte)) (intact, skipped int64, err error) {
	b := make([]byte, recordHeader+maxEntry)
	n, err := io.ReadFull(r, b[:len(fileMagic)])
	if magic := string(b[:n]); err == nil && magic != fileMagic && magic[:3] == fileMagic[:3] {
		return 0, 0, errNewerFile
	}
	intact = int64(n)
	for err == nil {
		if n, err = io.ReadFull(r, b[:recordHeader]); err != nil {
			break
		}
		size := binary.BigEndian.Uint32(b[4:])
		if size == 0 || size > maxEntry {
			rest, err := io.Copy(io.Discard, r)
			return intact, skipped + recordHeader + rest, err
		}
		record := b[:recordHeader+size]
		n, err = io.ReadFull(r, record[recordHeader:])
		n += recordHeader
		switch {
		case err != nil:
		case crc32.Checksum(record[4:], castagnoli) == binary.BigEndian.Uint32(record):
			each(record[recordHeader:])
			if skipped == 0 {
				intact += int64(n)
			}
		default:
			skipped += int64(n)
		}
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		err = nil
	}
	return intact, skipped + int64(n), err
}
