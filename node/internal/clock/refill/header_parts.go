package refill

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"github.com/openclaw/edge/crdt"
)

// 270fc67 sends headers of format 1 to a peer whose version it does not know yet, and to all peers
// while it gets such headers from a member of unknown version. This release sends none, so the file
// can go once gossip.MinVersion is 15.
const (
	partsFormat = 1
	maxParts    = 512 // of one sender
)

// decodePartsHeader decodes a header of format 1. Its fields are: format, roster hash, reachable
// members, covered members, voters, time running, time away, number of known parts, and one or two
// parts of the clock, each with its speeds. The parts are merged into heard, and the report has a
// reading once that has all the sender's parts.
func decodePartsHeader(from string, raw []byte, heard Parts) (s report, err error) {
	b, parts := bytes.NewReader(raw[1:]), Parts{}
	err = binary.Read(b, binary.BigEndian, &s.roster)
	s.reach = readMembers(b)
	_ = readMembers(b)
	s.votes = readMembers(b)
	var numbers [3]uint64 // the sender's time running, its time away, and the number of parts that it knows
	for i := range numbers {
		numbers[i], _ = binary.ReadUvarint(b)
	}
	count, _ := b.ReadByte()
	for range count {
		name := cmp.Or(readName(b), from)
		parts[name] = readReadings(b)
		for range crdt.Policies { // speeds
			_, err = binary.ReadUvarint(b)
		}
	}
	if err != nil || count == 0 || len(parts) < int(count) { // a truncated header fails at the last read; fewer parts than count means a duplicate
		return s, errHeader
	}
	for name, part := range parts {
		if have, ok := heard[name]; ok || len(heard) < maxParts {
			have.Join(part)
			heard[name] = have
		}
	}
	if uint64(len(heard)) >= numbers[2] {
		s.reading = heard.Sum()
	}
	return s, nil
}

// partsOf returns the parts that a node's headers have brought so far. Those of different senders
// are kept apart, because each may have divided the clock in another way.
func (r *Clock) partsOf(node string) Parts {
	p := r.peers[node]
	if p == nil {
		return Parts{}
	}
	if p.parts == nil {
		p.parts = Parts{}
	}
	return p.parts
}
