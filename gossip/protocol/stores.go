package protocol

// Only a node that has read a shared store can vouch for it. So until a node has a copy, it tells
// its peers which stores it has, and which of them it has not read:
//
//   - A node offers no copy while a peer lacks a store that the node does not have.
//   - A node that lacks a store takes no copy from a peer that does not have that store.

// Stores is a set of shared stores. All nodes of a cluster must use the same bit for a store.
type Stores uint8

// storeReport is the section that a node without a copy adds to its packets.
//
//	all (1), unread (1)
type storeReport struct{ all, unread Stores }

func (s *storeReport) encode() []byte { return []byte{byte(s.all), byte(s.unread)} }

// appendStores appends this node's storeReport, if it has one, to the sections of a packet.
func (n *Node) appendStores(sections []byte) []byte {
	if n.load.stores == nil {
		return sections
	}
	return appendSection(sections, kindStores, n.load.stores.encode())
}

func (r *reader) storeReport() *storeReport {
	s := &storeReport{all: Stores(r.fixed(1)), unread: Stores(r.fixed(1))}
	r.Require(s.unread&^s.all == 0)
	return s
}

// updateStores sets this node's storeReport and Load.Unread, and withholds its data if that is no copy.
func (n *Node) updateStores() {
	l := &n.load
	if l.data == OwnData || l.Source == Delivered {
		l.stores, l.Unread = nil, 0
		return
	}
	l.stores = new(storeReport)
	if n.cfg.Stores != nil {
		l.stores.all, l.stores.unread = n.cfg.Stores()
	}
	var unread Stores
	for _, p := range n.peers {
		if n.silent(p) {
			unread |= l.Unread // it may be restarting, and still lack the store
		} else if p.stores != nil {
			unread |= p.stores.unread
		}
	}
	l.Unread = unread &^ l.stores.all
	if l.Unread != 0 && l.data != ReadingData {
		l.data = UnreadData
	}
}

// lacksStoreOf reports whether this node lacks a store that a peer without a copy does not have.
func (n *Node) lacksStoreOf(p *peer) bool {
	own := n.load.stores
	return own != nil && p.stores != nil && own.unread&^p.stores.all != 0
}
