package refill

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// bridge keeps the refill clock compatible with the first release. In that release the shared clock
// is a sum, to which each node adds its own part of the elapsed time. While such a node is a
// member, newer nodes also add their parts and use the sum. They do not make up for a missing
// node's part, so a partition during an upgrade slows the refill down.
//
// Once upgrades from that release are no longer supported, delete this file and the code that
// refers to it.
type bridge struct {
	mixed bool           // an older node is a member
	parts Parts          // each node's part, plus newerPart for the time that passed while all members were newer
	turns map[string]int // per peer, a counter that rotates which other node's part is sent in its next header
}

const (
	olderFormat = 1
	newerPart   = "*" // not a valid node name; parts merge by maximum, so any node may add this one
	maxParts    = 512 // that many parts take 48 kB in a stored segment
)

// announces reports whether a member has announced a version, which means that it supports the new
// clock.
func announces(node string, v *gossip.View) bool {
	return slices.ContainsFunc(v.Members, func(m gossip.Member) bool {
		return m.Node == node && peerapi.Supports(m, peerapi.SharedClockSince, peerapi.AssumeOlder)
	})
}

// mix updates r.mixed, which says whether a node of the first release is a member. A member must
// also have sent a header in the older format, because a newer node's version announcement may
// arrive after its first frames.
func (r *Clock) mix(v *gossip.View) {
	sentOlder := func(m gossip.Member) bool {
		p := r.peers[m.Node]
		return p != nil && p.report.older
	}
	mixed := !peerapi.AllSupport(v.Members, peerapi.SharedClockSince, peerapi.AssumeNewer(sentOlder))
	if mixed && !r.mixed {
		r.parts = r.inParts()
	}
	r.mixed = mixed
}

// inParts returns the clock in the form that the first release uses: parts that add up to the reading.
func (r *Clock) inParts() Parts {
	k := maps.Clone(r.parts)
	delete(k, newerPart)
	rest, sum := r.reading, k.Sum()
	for p := range rest {
		rest[p] = max(0, rest[p]-sum[p])
	}
	if rest != (crdt.Readings{}) {
		k[newerPart] = rest
	}
	return k
}

func (r *Clock) restoreParts(k Parts) {
	r.parts, r.turns = Parts{}, make(map[string]int)
	if len(k) <= maxParts {
		maps.Copy(r.parts, k)
	}
}

// addPart adds this node's share of the elapsed time to its part, and raises the reading to the sum
// of all parts.
func (r *Clock) addPart(a *Authority, passed time.Duration) {
	if a.Members > 0 {
		own := r.parts[a.view.Self]
		for p, speed := range a.Speeds {
			if speed > 0 {
				own[p] += crdt.Instant(passed) / crdt.Instant(a.Members)
			}
		}
		r.parts[a.view.Self] = own
	}
	r.reading.Join(r.parts.Sum())
}

// appendOlder appends a header in the first release's format. Its fields are: format, roster hash,
// reachable members, covered members, voters, time running, time away, number of known parts, and
// one or two parts, each with its speeds.
func (r *Clock) appendOlder(dst []byte, peer string, v *gossip.View) []byte {
	a := r.State.Load()
	which := []string{v.Self}
	names := slices.Sorted(maps.Keys(r.parts))
	r.turns[peer]++
	if len(names) > 1 { // rotate per peer: with one counter for two peers, each would get only every second node's part
		if next := names[r.turns[peer]%len(names)]; next != v.Self {
			which = append(which, next)
		}
	}
	dst = binary.BigEndian.AppendUint64(append(dst, olderFormat), v.Roster)
	dst = a.votes.append(append(a.Reach.append(dst), 0))
	dst = binary.AppendUvarint(append(dst, 1, 0), uint64(len(r.parts)))
	dst = append(dst, byte(len(which)))
	for i, node := range which {
		name, speed := node, 0
		if i == 0 {
			name, speed = "", 1_000_000/max(1, a.Members)
		}
		dst = append(append(dst, byte(len(name))), name...)
		dst = binary.AppendUvarint(appendReadings(dst, r.parts[node]), uint64(speed))
		dst = append(dst, 0, 0)
	}
	return dst
}

// hearOlder decodes a header in the first release's format. It merges the header's parts of the
// clock (see bridge) only if the sender has recently acknowledged this node's frames, which shows
// that the link works both ways, or if this node has not learned the cluster's clock yet.
func (r *Clock) hearOlder(from string, raw []byte) (s report, err error) {
	b, parts := bytes.NewReader(raw[1:]), Parts{}
	s.older, err = true, binary.Read(b, binary.BigEndian, &s.roster)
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
	if err != nil || len(parts) < int(count) { // a truncated header fails at the last read; fewer parts than count means a duplicate
		return s, errHeader
	}
	a := r.State.Load()
	if i := a.index(from); r.informed && (i < 0 || !a.recent.Has(i)) {
		return s, nil
	}
	for name, part := range parts {
		if have, ok := r.parts[name]; ok || len(r.parts) < maxParts && len(name) <= 64 {
			have.Join(part)
			r.parts[name] = have
		}
	}
	if uint64(len(r.parts)) >= numbers[2] {
		s.reading = r.parts.Sum()
	}
	return s, nil
}
