package protocol

import "errors"

// ErrNotYet is wrapped by an error of State.Unpack if the state cannot take the items yet. They are
// sent again.
var ErrNotYet = errors.New("gossip: not ready yet")

// State is the replicated state as the protocol sees it: numbered items, and bytes that only the
// state understands. It may be used by other goroutines meanwhile, but must not call the node that
// calls it. The number of an item is valid on this node only.
type State interface {
	// Drain appends the IDs of the items that this node itself has changed since the last Drain,
	// without duplicates.
	Drain(ids []uint32) []uint32
	// Pack appends the leading items of ids, at most max bytes, and returns how many ids it
	// covered. That is at least one, even if its item alone exceeds max. An item that no longer
	// exists, or of a kind that a node of this Version does not know, is covered and takes no room.
	// So the result may be empty.
	Pack(dst []byte, ids []uint32, max, version int) (items []byte, covered int)
	// Beyond reports whether there are kinds of items that a node of this Version does not know.
	Beyond(version int) bool
	// Unpack merges packed items. It appends the ids of those that changed this node's state.
	// An error rejects the items permanently, unless it wraps ErrNotYet.
	Unpack(items []byte, ids []uint32) (changed []uint32, err error)
	// Header appends what every frame to peer must carry: at most MaxHeader bytes.
	Header(dst []byte, peer string) []byte
	// Heard receives the header of a frame from node, before the frame's items are unpacked. An
	// error rejects the whole frame. Heard is not called for frames that arrive after a newer one.
	Heard(node string, header []byte) error
	// Scan iterates over all items. It appends up to max IDs starting at cursor, which is 0 at
	// first, and returns the next cursor, or 0 at the end.
	Scan(cursor uint64, ids []uint32, max int) (out []uint32, next uint64)
	// AuditPoint appends the moment for which two nodes compare their items.
	AuditPoint(dst []byte) []byte
	// AuditItems calls each with the hashes of every item's name and state, for the kinds that a
	// node of this Version knows. state is 0 for an item that is not to be compared.
	AuditItems(point []byte, version int, each func(id uint32, name, state uint64)) error
}
