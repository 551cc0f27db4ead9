package peerapi

import (
	"slices"

	"github.com/openclaw/edge/gossip"
)

// MemberByWriter returns the member whose current run has the given writer ID, and reports whether
// there is one.
func MemberByWriter(v *gossip.View, writer uint64) (gossip.Member, bool) {
	i := slices.IndexFunc(v.Members, func(m gossip.Member) bool { return m.Writer == writer })
	if i < 0 {
		return gossip.Member{}, false
	}
	return v.Members[i], true
}
