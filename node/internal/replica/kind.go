package replica

import (
	"cmp"
	"fmt"
	"slices"
)

// Kind describes a replicated collection, and how it is identified in gossip payloads and in stores.
type Kind struct {
	Collection
	Segments int    // number of snapshot segments; at most 64, and 0 if snapshots do not save the kind itself
	Names    string // format string for the segments' names, such as %02d
	Prefix   string // see snapshot.SegmentSpec
	Since    int    // first gossip.Version that supports the kind; it is not sent to older nodes

	// ID identifies the kind in payloads and in the journal, so it is never changed or reused. If
	// no kind of a Config has an ID, each kind's index in Config.Kinds serves as its ID.
	ID uint8
	// Bits is the width of the kind's item numbers; the default is 30. All kinds together may use
	// 1<<32 numbers.
	Bits int
}

const defaultBits = 30

// size returns the maximum number of items of the kind.
func (k *Kind) size() uint64 { return 1 << cmp.Or(k.Bits, defaultBits) }

// sharedWith reports whether peers of a gossip version are sent the kind, and compare its hashes
// with this node's.
func (k *Kind) sharedWith(version int) bool { return k.Since <= version }

// check panics if the kinds do not fit together, which is a programming error.
func (c *Config) check() {
	var items uint64
	for i := range c.Kinds {
		k := &c.Kinds[i]
		if items += k.size(); k.Bits > 32 || items > 1<<32 {
			panic(fmt.Sprintf("replica: no item numbers are left for kind %d: lower the Bits of some kinds", c.wireID(i)))
		}
		if c.position(c.wireID(i)) != i {
			panic(fmt.Sprintf("replica: two kinds have the ID %d", k.ID))
		}
	}
}

// wireID returns the ID of the kind at a position.
func (c *Config) wireID(kind int) uint8 {
	if !slices.ContainsFunc(c.Kinds, func(k Kind) bool { return k.ID != 0 }) {
		return uint8(kind)
	}
	return c.Kinds[kind].ID
}

// position returns the index in Kinds of an ID, or -1 if it is unknown.
func (c *Config) position(id uint8) int {
	for i := range c.Kinds {
		if c.wireID(i) == id {
			return i
		}
	}
	return -1
}

// firstItem returns gossip's id for item 0 of the kind at a position. The kinds have consecutive
// ranges of ids, which never leave this node.
func (c *Config) firstItem(kind int) (id uint32) {
	for i := range kind {
		id += uint32(c.Kinds[i].size())
	}
	return id
}

// kindOf returns the position of the kind whose range contains one of gossip's ids.
func (c *Config) kindOf(id uint32) (kind int) {
	for end := c.Kinds[0].size(); uint64(id) >= end; end += c.Kinds[kind].size() {
		kind++
	}
	return kind
}
