package raftlog

import (
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"
)

// entryOverhead is the approximate memory, in bytes, that an entry uses in addition to its data.
// Sizes include it, so that size limits also bound a log of many small entries.
const entryOverhead = 160

// position identifies an entry of a log, together with the members as of that entry.
type position struct {
	index, term uint64
	members     []Member
}

// after returns the position of e, which must be the entry that follows p.
func (p position) after(e *pb.Entry) position {
	p.index, p.term = e.GetIndex(), e.GetTerm()
	if isChange(e) {
		_, p.members, _ = decodeChange(e.Data) // validated when it was received or read
	}
	return p
}

// header is the part of a log that changes only when its file is replaced.
type header struct {
	log          uint64
	self         Member
	note         []byte
	sealed, lost bool
	extra        []byte // see Store.SetExtra
	needs        Snapshot
	base         position // entries up to this position were truncated; their effect is in the node's snapshot or journal
}

// isReplica reports whether both headers belong to the same replica of the same log.
func (h header) isReplica(other header) bool { return h.log == other.log && h.self == other.self }

// hardState holds the fields of raftpb.HardState.
type hardState struct{ term, vote, commit uint64 }

// update is an atomic change of a log. Its entries replace any existing entries from the same index on.
type update struct {
	copied *position // if not nil, the log is first emptied and restarted at this position, after a state copy
	hardState
	entries []*pb.Entry
}

// contents is a log in memory. Elements of entries are never overwritten, so a copy of the struct
// stays valid.
type contents struct {
	header
	hardState
	start   position // the position before entries[0]; it may be before base, to keep entries for slow followers
	entries []*pb.Entry
	size    int    // total size in bytes of the entries after base
	unused  uint64 // entries up to this index may be freed from memory
}

func newContents(h header) contents {
	return contents{header: h, hardState: hardState{term: h.base.term, commit: h.base.index}, start: h.base}
}

func (c *contents) lastIndex() uint64 { return c.start.index + uint64(len(c.entries)) }

func (c *contents) termAt(index uint64) uint64 {
	if index == c.start.index {
		return c.start.term
	}
	return c.entries[index-c.start.index-1].GetTerm()
}

// between returns the entries with indexes in the range (after, last].
func (c *contents) between(after, last uint64) []*pb.Entry {
	return slices.Clip(c.entries[after-c.start.index : last-c.start.index])
}

// stored returns the entries that belong in the file.
func (c *contents) stored() []*pb.Entry { return c.between(c.base.index, c.lastIndex()) }

// membersAt returns the members at an index, given an earlier position.
func (c *contents) membersAt(index uint64, from position) []Member {
	for _, e := range slices.Backward(c.between(from.index, index)) {
		if isChange(e) {
			return from.after(e).members
		}
	}
	return from.members
}

// accepts reports whether an update read from a file can be applied: it must leave no gap and
// replace no committed entry.
func (c *contents) accepts(u update) bool {
	if len(u.entries) == 0 {
		return u.commit <= c.lastIndex()
	}
	previous := u.entries[0].GetIndex() - 1
	return previous >= c.commit && previous <= c.lastIndex() && u.commit <= previous+uint64(len(u.entries))
}

func (c *contents) update(u update) {
	if u.copied != nil {
		c.base = *u.copied
		*c = newContents(c.header)
	}
	c.hardState = hardState{u.term, u.vote, max(c.commit, u.commit)}
	if len(u.entries) == 0 {
		return
	}
	if previous := u.entries[0].GetIndex() - 1; previous < c.lastIndex() {
		c.size -= sizeOf(c.between(previous, c.lastIndex())...)
		c.entries = c.between(c.start.index, previous)
	}
	c.entries = append(c.entries, u.entries...)
	c.size += sizeOf(u.entries...)
}

// rebase truncates the log up to an applied position. The newest truncated entries stay in memory
// until the next call, up to the number of bytes in the parameter keep.
func (c *contents) rebase(to position, keep int) {
	if to.index < c.base.index {
		return
	}
	c.unused = to.index
	for _, e := range slices.Backward(c.between(c.base.index, to.index)) {
		c.size -= sizeOf(e)
		keep -= sizeOf(e)
		if keep >= 0 {
			c.unused--
		}
	}
	c.base = to
}

// trim frees the unused entries up to an index.
func (c *contents) trim(index uint64) {
	index = min(index, c.unused)
	if index <= c.start.index {
		return
	}
	start := position{index: index, term: c.termAt(index)}
	c.entries = slices.Clone(c.between(index, c.lastIndex()))
	c.start = start
}

func sizeOf(entries ...*pb.Entry) (size int) {
	for _, e := range entries {
		size += entryOverhead + len(e.Data)
	}
	return size
}

func isChange(e *pb.Entry) bool { return e.GetType() == pb.EntryConfChange }

func exported(e *pb.Entry) Entry {
	if isChange(e) {
		return Entry{Index: e.GetIndex(), Term: e.GetTerm()}
	}
	return Entry{Index: e.GetIndex(), Term: e.GetTerm(), Data: e.Data}
}
