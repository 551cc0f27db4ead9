package durable

import (
	"encoding/binary"
	"hash/crc32"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// A manifest is encoded as one journal record with the following protobuf fields. Unknown fields,
// and bytes after the record, are ignored. The fields 2 and 3 are retired.
//
//	1 fileMagic (bytes)   for each journal file: 4 its number, 5 its synced bytes
const (
	fieldMagic  protowire.Number = 1
	fieldFile   protowire.Number = 4
	fieldSynced protowire.Number = 5
)

func encodeManifest(sizes map[uint64]int64) []byte {
	b := protowire.AppendString(protowire.AppendTag(nil, fieldMagic, protowire.BytesType), fileMagic)
	add := func(field protowire.Number, value uint64) {
		b = protowire.AppendVarint(protowire.AppendTag(b, field, protowire.VarintType), value)
	}
	for _, number := range slices.Sorted(maps.Keys(sizes)) {
		add(fieldFile, number)
		add(fieldSynced, uint64(sizes[number]))
	}
	return appendRecord(nil, b)
}

func decodeManifest(b []byte) (sizes map[uint64]int64, ok bool) {
	if len(b) < recordHeader || uint64(binary.BigEndian.Uint32(b[4:])) > uint64(len(b)-recordHeader) {
		return nil, false
	}
	b = b[:recordHeader+binary.BigEndian.Uint32(b[4:])]
	if crc32.Checksum(b[4:], castagnoli) != binary.BigEndian.Uint32(b) {
		return nil, false
	}
	sizes = map[uint64]int64{}
	var magic []byte
	var file uint64
	for b = b[recordHeader:]; len(b) > 0; {
		field, _, size := protowire.ConsumeField(b)
		if size < 0 {
			return nil, false
		}
		_, _, tag := protowire.ConsumeTag(b)
		value, _ := protowire.ConsumeVarint(b[tag:size])
		switch field {
		case fieldMagic:
			magic, _ = protowire.ConsumeBytes(b[tag:size])
		case fieldFile:
			file = value
		case fieldSynced:
			sizes[file] = int64(value)
		}
		b = b[size:]
	}
	return sizes, string(magic) == fileMagic
}
