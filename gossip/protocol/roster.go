package protocol

import (
	"cmp"
	"encoding/binary"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"

	"github.com/openclaw/edge/crdt/wire/varint"
)

// On the wire, a roster is its entries sorted by node, each:
//
//	node, region, address (length and bytes) · writer (8) · counter · state (1)
const (
	maxRemoved = 256 // most Left or Forgotten entries; beyond that, those with the lowest counters are dropped

	// MaxRoster is how many entries a roster has at most.
	MaxRoster = 1024
	// MaxRosterBytes is an upper bound on the size of an encoded roster.
	MaxRosterBytes = 256 << 10

	// maxCounterJump is how far a counter may be above all known counters. Each start, leave and
	// forget raises the counter by one, so a cluster needs a century to get that far. Without this
	// limit, a single entry could take the highest possible counter, and no later entry for its
	// node could ever win.
	maxCounterJump = 1 << 32
)

// MemberState is what the roster says about a node. Of two entries with the same counter, the one
// with the later state wins.
type MemberState uint8

const (
	Joined MemberState = iota
	Left
	Forgotten
)

func (s MemberState) String() string { return [...]string{"joined", "left", "forgotten"}[s] }

// Entry is what the roster says about one node. Of two entries for a node, the one with the higher
// counter wins, then the later state, then the larger writer.
type Entry struct {
	Node    string      `json:"node"`
	Region  string      `json:"region"`
	Addr    string      `json:"addr"` // IP:port at which peers reach the node
	Writer  uint64      `json:"writer,string"`
	Counter uint64      `json:"counter"`
	State   MemberState `json:"state"`
}

func (e Entry) compare(o Entry) int {
	return cmp.Or(cmp.Compare(e.Counter, o.Counter), cmp.Compare(e.State, o.State),
		cmp.Compare(e.Writer, o.Writer), cmp.Compare(e.Addr, o.Addr), cmp.Compare(e.Region, o.Region))
}

// Valid reports whether a roster accepts e.
func (e Entry) Valid() bool {
	_, err := netip.ParseAddrPort(e.Addr)
	complete := e.Node != "" && e.Writer != 0 && e.Counter != 0
	fits := len(e.Node) <= MaxName && len(e.Region) <= MaxName && len(e.Addr) <= maxAddr
	return err == nil && complete && fits && e.State <= Forgotten
}

// roster is the list of members as a CRDT: merging keeps the winning entry of each node.
type roster map[string]Entry

// merge reports whether anything changed, and how many entries it refused or dropped.
func (r roster) merge(es []Entry) (changed bool, dropped int) {
	top := r.top()
	for _, e := range slices.SortedFunc(slices.Values(es), func(a, b Entry) int { return cmp.Compare(a.Counter, b.Counter) }) {
		old, known := r[e.Node]
		switch {
		case e.Counter > top && e.Counter-top > maxCounterJump, !e.Valid(), !known && len(r) >= MaxRoster:
			dropped++
		case !known || e.compare(old) > 0:
			r[e.Node] = e
			top = max(top, e.Counter)
			changed = true
		}
	}
	return changed, dropped + r.trim()
}

// trim drops the removed nodes in excess of maxRemoved, and returns their number. It drops the
// lowest counters first, so every node drops the same entries.
func (r roster) trim() int {
	removed := slices.DeleteFunc(r.sorted(), func(e Entry) bool { return e.State == Joined })
	slices.SortStableFunc(removed, func(a, b Entry) int { return cmp.Compare(a.Counter, b.Counter) })
	excess := max(0, len(removed)-maxRemoved)
	for _, e := range removed[:excess] {
		delete(r, e.Node)
	}
	return excess
}

// top returns the highest counter in the roster.
func (r roster) top() (c uint64) {
	for _, e := range r {
		c = max(c, e.Counter)
	}
	return c
}

// next returns a counter above all others, or the highest possible counter if that is already in use.
func (r roster) next() uint64 {
	top := r.top()
	return max(top, top+1)
}

func (r roster) sorted() []Entry {
	return slices.SortedFunc(maps.Values(r), func(a, b Entry) int { return cmp.Compare(a.Node, b.Node) })
}

// hashEntries returns a hash of all entries, which peers compare, and one of the joined ones only.
func hashEntries(es []Entry) (all, joined uint64) {
	ha, hj := fnv.New64a(), fnv.New64a()
	var b []byte
	for _, e := range es {
		b = varint.AppendBytes(b[:0], e.Node)
		b = binary.BigEndian.AppendUint64(b, e.Writer)
		b = binary.BigEndian.AppendUint64(b, e.Counter)
		if e.State == Joined {
			hj.Write(b)
		}
		ha.Write(append(b, byte(e.State)))
	}
	return ha.Sum64(), hj.Sum64()
}

func appendEntries(b []byte, es []Entry) []byte {
	b = binary.AppendUvarint(b, uint64(len(es)))
	for _, e := range es {
		b = varint.AppendBytes(b, e.Node)
		b = varint.AppendBytes(b, e.Region)
		b = varint.AppendBytes(b, e.Addr)
		b = binary.BigEndian.AppendUint64(b, e.Writer)
		b = binary.AppendUvarint(b, e.Counter)
		b = append(b, byte(e.State))
	}
	return b
}

func (r *reader) entries() []Entry {
	var es []Entry
	for range r.CountUpTo(MaxRoster) {
		e := Entry{Node: string(r.bytes(MaxName)), Region: string(r.bytes(MaxName)), Addr: string(r.bytes(maxAddr)),
			Writer: r.fixed(8), Counter: r.Uint(), State: MemberState(r.fixed(1))}
		if r.Failed() || !e.Valid() || len(es) > 0 && e.Node <= es[len(es)-1].Node {
			r.Require(false)
			return nil
		}
		es = append(es, e)
	}
	return es
}
