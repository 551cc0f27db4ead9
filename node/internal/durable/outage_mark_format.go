package durable

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// mark is the content of markFile. It is encoded as one journal record with the following protobuf
// fields. Unknown fields, and bytes after the record, are ignored.
//
//	1 note (bytes)   2 the snapshot's writer   3 its number of values   for each journal file: 4 its number, 5 its synced bytes
type mark struct {
	note     []byte
	snapshot Snapshot
	synced   map[uint64]int64
}

const (
	fieldNote protowire.Number = 1 + iota
	fieldWriter
	fieldValues
	fieldFile
	fieldSynced
)

func (m *mark) encode() []byte {
	b := protowire.AppendBytes(protowire.AppendTag(nil, fieldNote, protowire.BytesType), m.note)
	add := func(field protowire.Number, value uint64) {
		b = protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), value)
	}
	add(fieldWriter, m.snapshot.Writer)
	add(fieldValues, uint64(m.snapshot.Values))
	for _, number := range slices.Sorted(maps.Keys(m.synced)) {
		add(fieldFile, number)
		add(fieldSynced, uint64(m.synced[number]))
	}
	return appendRecord(nil, b)
}

func decodeMark(b []byte) (m mark, ok bool) {
	if len(b) < recordHeader || uint64(binary.BigEndian.Uint32(b[4:])) > uint64(len(b)-recordHeader) {
		return m, false
	}
	b = b[:recordHeader+binary.BigEndian.Uint32(b[4:])]
	if crc32.Checksum(b[4:], castagnoli) != binary.BigEndian.Uint32(b) {
		return m, false
	}
	m.synced = map[uint64]int64{}
	var file uint64
	for b = b[recordHeader:]; len(b) > 0; {
		field, _, size := protowire.ConsumeField(b)
		if size < 0 {
			return m, false
		}
		_, _, tag := protowire.ConsumeTag(b)
		value, _ := protowire.ConsumeVarint(b[tag:size])
		switch field {
		case fieldNote:
			m.note, _ = protowire.ConsumeBytes(b[tag:size])
		case fieldWriter:
			m.snapshot.Writer = value
		case fieldValues:
			m.snapshot.Values = int(value)
		case fieldFile:
			file = value
		case fieldSynced:
			m.synced[file] = int64(value)
		}
		b = b[size:]
	}
	return m, len(m.note) > 0
}
