package durable

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
)

// A journal file is fileMagic, and then a record for each entry. The checksum covers length and
// entry. Integers are big endian.
//
//	┌─────────────┬────────────┬───────┐
//	│ CRC-32C (4) │ length (4) │ entry │
//	└─────────────┴────────────┴───────┘
const (
	fileMagic    = "OCJ1"
	recordHeader = 8
	maxRecord    = recordHeader + maxEntry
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

// startsLikeJournal reports whether head is the start of a journal file: it has the magic of any
// version, or an intact record behind some damage.
func startsLikeJournal(head []byte) bool {
	if bytes.HasPrefix(head, []byte(fileMagic[:3])) {
		return true
	}
	hasRecord := false
	_, _, _ = readRecords(bytes.NewReader(head), 0, func([]byte) { hasRecord = true })
	return hasRecord
}

// readRecords passes the intact entries of a file to the callback each. skipped is the number of
// bytes that belong to no intact record, and intact is the offset of the first such byte, or else
// the file's size. synced is the file's size in the manifest, or 0.
func readRecords(r io.Reader, synced int64, each func(entry []byte)) (intact, skipped int64, err error) {
	w := window{r: r, room: make([]byte, 4*maxRecord)}
	if err := w.advance(0); err != nil || len(w.b) < len(fileMagic) {
		return 0, int64(len(w.b)), err
	}
	if version := w.b[3]; synced == 0 && string(w.b[:3]) == fileMagic[:3] && version > fileMagic[3] && version <= '9' {
		return 0, 0, errNewerFile
	}
	size, aligned := len(fileMagic), true // aligned: a record must begin here
	for {
		err = w.advance(size)
		if skipped == 0 {
			intact = w.offset
		}
		if err != nil || len(w.b) == 0 {
			return intact, skipped, err
		}
		if isRecord(w.b) || aligned && repairLength(w.b) {
			size, aligned = recordSize(w.b), true
			each(w.b[recordHeader:size])
			continue
		}
		// Clients choose the keys in an entry, and a key can look like a record. So search for a
		// record inside a damaged entry only if the entry's length is wrong.
		switch size = recordSize(w.b); {
		case aligned && size > len(w.b) && (w.offset >= synced || w.offset+int64(len(w.b)) < synced): // the end of the file is missing
			size = len(w.b)
		case aligned && size > 0 && isRecordBoundary(w.b, size): // the length is plausible, so skip the whole damaged record
		default:
			size, aligned = 1, false
		}
		skipped += int64(size)
	}
}

// isRecordBoundary reports whether offset is the end of b or the start of an intact record.
func isRecordBoundary(b []byte, offset int) bool {
	return offset == len(b) || offset < len(b) && isRecord(b[offset:])
}

// recordSize returns the size that the header at the start of b declares, or 0 if no record can
// have it.
func recordSize(b []byte) int {
	if len(b) >= recordHeader {
		if length := binary.BigEndian.Uint32(b[4:]); length > 0 && length <= maxEntry {
			return recordHeader + int(length)
		}
	}
	return 0
}

// isRecord reports whether b starts with an intact record.
func isRecord(b []byte) bool {
	size := recordSize(b)
	return size > 0 && size <= len(b) && crc32.Checksum(b[4:size], castagnoli) == binary.BigEndian.Uint32(b)
}

// repairLength corrects one byte of the length of the record at the start of b, if that makes its
// checksum match.
func repairLength(b []byte) bool {
	for i := 4; i < min(recordHeader, len(b)); i++ {
		for range 256 { // 256 increments restore the original byte
			b[i]++
			if isRecord(b) {
				return true
			}
		}
	}
	return false
}

// window is a read position in a file. b holds the bytes from there on: enough for two records of
// the maximum size, or else the rest of the file.
type window struct {
	b      []byte
	offset int64
	r      io.Reader // nil once the end of the file was read
	room   []byte
}

func (w *window) advance(n int) error {
	if w.b, w.offset = w.b[n:], w.offset+int64(n); w.r == nil || len(w.b) > 2*maxRecord {
		return nil
	}
	kept := copy(w.room, w.b)
	read, err := io.ReadFull(w.r, w.room[kept:])
	w.b = w.room[:kept+read]
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		w.r, err = nil, nil
	}
	return err
}
