// Package obstacle describes what keeps two nodes from gossiping. Package gossip observes that, and package findings has the words.
// It is for use within this module.
package obstacle

// Obstacle is what a node has observed at one address. It may be harmless, as at a spare address in the join list.
type Obstacle struct {
	Cause Cause
	Addr  string // IP address and port; only the IP address of a node that has contacted this one; "" if Name does not resolve
	Name  string // the entry of the join list that has this address, if any
	Node  string // the node at this address, if known

	Advertised string // with PeerAddress and OwnAddress: the address that does not work
}

// Cause is the kind of an Obstacle.
type Cause uint8

// The causes.
const (
	None         Cause = iota
	Silent             // nothing responds at an address in the join list
	Unresolved         // a name in the join list has no address
	OtherKey           // a node with this cluster's name has another gossip key
	OtherCluster       // a node of another cluster, or another program
	NoUDP              // TCP works, but a ping gets no response
	NoTCP              // a ping gets a response, but TCP does not work
	PeerAddress        // the node responds, but not at the address that it advertises
	OwnAddress         // like NoUDP, while this node advertises a private address outside the network of the other one
)
