package raftlog

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/openclaw/edge/crdt/wire/varint"
)

// A log file is fileMagic, a record with the header, and a record for each update. The manifest is
// one record. Records are framed like those of the journal: integers are big endian, and the
// checksum covers length and body.
//
//	┌─────────────┬────────────┬──────┐
//	│ CRC-32C (4) │ length (4) │ body │
//	└─────────────┴────────────┴──────┘
//
//	header:   log | self | note | extra | sealed | lost | snapshot writer | values | base index | term | members
//	update:   term | vote | commit | count | (index | term | is change | data)...
//	manifest: file number | synced size
const (
	fileMagic    = "OCL1"
	recordHeader = 8
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func appendRecord(b []byte, appendBody func([]byte) []byte) []byte {
	start := len(b)
	b = appendBody(append(b, make([]byte, recordHeader)...))
	binary.BigEndian.PutUint32(b[start+4:], uint32(len(b)-start-recordHeader))
	binary.BigEndian.PutUint32(b[start:], crc32.Checksum(b[start+4:], castagnoli))
	return b
}

// cutRecord returns the body of the record at the start of b. It is empty if the record is
// incomplete or damaged.
func cutRecord(b []byte) (body, rest []byte) {
	if len(b) < recordHeader {
		return nil, b
	}
	end := recordHeader + uint64(binary.BigEndian.Uint32(b[4:]))
	if end > uint64(len(b)) || crc32.Checksum(b[4:end], castagnoli) != binary.BigEndian.Uint32(b) {
		return nil, b
	}
	return b[recordHeader:end], b[end:]
}

func (h header) appendTo(b []byte) []byte {
	b = appendMember(varint.Append(b, h.log), h.self)
	b = varint.AppendBytes(b, h.note)
	b = varint.AppendBytes(b, h.extra)
	b = varint.Append(b, bit(h.sealed), bit(h.lost), h.needs.Writer, uint64(h.needs.Values), h.base.index, h.base.term)
	return appendMembers(b, h.base.members)
}

func decodeHeader(b []byte) (header, error) {
	r := reader{varint.NewReader(b)}
	h := header{log: r.Uint(), self: r.member()}
	h.note, h.extra = r.bytes(), r.bytes()
	h.sealed, h.lost = r.bool(), r.bool()
	h.needs = Snapshot{r.Uint(), int(r.Uint())}
	h.base = position{r.Uint(), r.Uint(), r.members()}
	return h, r.end()
}

func (u update) appendTo(b []byte) []byte {
	b = varint.Append(b, u.term, u.vote, u.commit, uint64(len(u.entries)))
	for _, e := range u.entries {
		b = varint.Append(b, e.GetIndex(), e.GetTerm(), bit(isChange(e)))
		b = varint.AppendBytes(b, e.Data)
	}
	return b
}

func decodeUpdate(b []byte) (update, error) {
	r := reader{varint.NewReader(b)}
	u := update{hardState: hardState{r.Uint(), r.Uint(), r.Uint()}}
	for i := range r.Count() {
		e := &pb.Entry{Index: new(r.Uint()), Term: new(r.Uint())}
		if r.bool() {
			e.Type = pb.EntryConfChange.Enum()
		}
		e.Data = r.bytes()
		u.entries = append(u.entries, e)
		if !r.Require(isValid(e) && e.GetIndex() == u.entries[0].GetIndex()+uint64(i)) {
			break
		}
	}
	return u, r.end()
}

// encodeFile returns the file content for a log. Each entry gets its own record, so that the
// longest possible prefix survives damage.
func encodeFile(c *contents) []byte {
	b := appendRecord([]byte(fileMagic), c.header.appendTo)
	b = appendRecord(b, update{hardState: hardState{c.term, c.vote, c.base.index}}.appendTo)
	entries := c.stored()
	for i, e := range entries {
		u := update{hardState: hardState{c.term, c.vote, min(c.commit, e.GetIndex())}, entries: entries[i : i+1]}
		b = appendRecord(b, u.appendTo)
	}
	return b
}

// startsLikeLog reports whether head is the start of a log file. Either the magic or the header
// record may be damaged.
func startsLikeLog(head []byte) bool {
	if len(head) < len(fileMagic) {
		return false
	}
	body, _ := cutRecord(head[len(fileMagic):])
	return bytes.HasPrefix(head, []byte(fileMagic)) || len(body) > 0
}

// isUnwritten reports whether head is what a crash can leave of a new file before its magic is on
// disk: a part of the magic, and zeros.
func isUnwritten(head []byte) bool {
	return bytes.HasPrefix([]byte(fileMagic), bytes.TrimRight(head, "\x00"))
}

// decodeFile decodes a file up to its first unusable record. intact is the size of the decoded
// prefix in bytes, or 0 if the header is unusable.
func decodeFile(b []byte) (c contents, intact int64) {
	rest, ok := bytes.CutPrefix(b, []byte(fileMagic))
	body, rest := cutRecord(rest)
	h, err := decodeHeader(body)
	if !ok || err != nil {
		return contents{}, 0
	}
	c = newContents(h)
	for {
		intact = int64(len(b) - len(rest))
		body, rest = cutRecord(rest)
		u, err := decodeUpdate(body)
		if err != nil || !c.accepts(u) {
			return c, intact
		}
		c.update(u)
	}
}

// manifest records a lower bound on the synced size of a log file. A bad record below that size is
// damage, whereas one beyond it is a write that a power failure interrupted.
type manifest struct {
	number uint64
	size   int64
}

func (m manifest) encode() []byte {
	return appendRecord(nil, func(b []byte) []byte { return varint.Append(b, m.number, uint64(m.size)) })
}

// decodeManifest returns the zero value for a damaged manifest.
func decodeManifest(b []byte) manifest {
	body, _ := cutRecord(b)
	r := reader{varint.NewReader(body)}
	return manifest{r.Uint(), int64(r.Uint())}
}
