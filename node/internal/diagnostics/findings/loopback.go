package findings

import (
	"slices"

	"github.com/openclaw/edge/node/internal/request/netset"
)

// LoopbackGossip returns what to do if a node gossips at a loopback address, but is to join another
// machine. Otherwise it returns "".
func LoopbackGossip(address string, join []string) string {
	remote := slices.IndexFunc(join, func(peer string) bool { return !netset.IsLoopback(peer) })
	if remote < 0 || !netset.IsLoopback(address) {
		return ""
	}
	return "set --gossip or OPENCLAW_GOSSIP to an address that " + join[remote] + " can reach, because gossip listens only on the loopback address " + address
}
