package ranking

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
)

// A cursor holds the last entry of a page, so nodes keep no state for it, and any node can
// continue. It is in URL-safe base64:
//
//	checksum (4 bytes) | up (8) | down (8) | subject
//
// The checksum also covers the order and the prefix. A cursor that is cut short, or belongs to
// another ranking, would skip or repeat subjects.
const cursorHeader = 20

// orderInChecksum is part of the format, which began with a boolean.
var orderInChecksum = [...]string{Best: "false", Worst: "true", Disliked: "disliked"}

// Cursor returns the text that continues q after an entry.
func (q *Query) Cursor(last *Entry) string {
	data := make([]byte, 4, cursorHeader+len(last.Subject))
	data = binary.BigEndian.AppendUint64(data, uint64(last.Up))
	data = binary.BigEndian.AppendUint64(data, uint64(last.Down))
	data = append(data, last.Subject...)
	summed := append(make([]byte, 0, 128), orderInChecksum[q.Order]...)
	summed = hex.AppendEncode(append(summed, ' '), []byte(q.Prefix))
	summed = append(append(summed, ' '), data[4:]...)
	binary.BigEndian.PutUint32(data, crc32.ChecksumIEEE(summed))
	return base64.RawURLEncoding.EncodeToString(data)
}

// Resume sets q.After from a cursor, and reports whether that is valid for q.
func (q *Query) Resume(cursor string) bool {
	data, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || len(data) <= cursorHeader {
		return false
	}
	last := &Entry{Subject: string(data[cursorHeader:]), Up: int64(binary.BigEndian.Uint64(data[4:])), Down: int64(binary.BigEndian.Uint64(data[12:]))}
	if min(last.Up, last.Down) < 0 || !last.hasVotes() || q.Cursor(last) != cursor {
		return false
	}
	last.setTotals(last.Up, last.Down)
	q.After = last
	return true
}
