package gossip

import (
	"net/netip"
	"strings"
	"testing"
)

func TestMostOfTheJoinListMustAnswer(t *testing.T) {
	// The address determines who answers: 10.0.0.x is this node, 10.0.1.x and fd01:: are peers, and
	// no other address answers.
	replyOf := func(a netip.AddrPort) reply {
		switch text := a.Addr().String(); {
		case strings.HasPrefix(text, "10.0.0."):
			return fromSelf
		case strings.HasPrefix(text, "10.0.1."), strings.HasPrefix(text, "fd01:"):
			return fromPeer
		}
		return noReply
	}
	for name, c := range map[string]struct {
		list   string // entries are separated by spaces, and the addresses of one name by commas
		peers  int
		why    string
		others bool
	}{
		"no list":                   {"", 0, "", false},
		"only this node":            {"10.0.0.1 10.0.0.2", 0, "", false},
		"one peer":                  {"10.0.1.1", 1, "", true},
		"one silent peer":           {"10.0.9.1", 0, "only 1 of the 2 nodes", true},
		"two of three":              {"10.0.0.1 10.0.1.1 10.0.9.1", 1, "", true},
		"two of three, not listed":  {"10.0.1.1 10.0.9.1", 1, "", true},
		"half":                      {"10.0.1.1 10.0.9.1 10.0.9.2", 1, "only 2 of the 4 nodes", true},
		"a repeated entry":          {"10.0.1.1 10.0.1.1 10.0.9.1 10.0.9.2", 1, "only 2 of the 4 nodes", true},
		"one peer at two addresses": {"10.0.1.1 10.0.1.2 10.0.9.1 10.0.9.2", 1, "only 2 of the 5 nodes", true},
		"a name that is missing":    {"10.0.1.1 10.0.1.2 -", 2, "does not resolve", true},
		"most pods":                 {"10.0.0.1,10.0.1.1,10.0.9.1", 1, "", true},
		"a silent region":           {"10.0.0.1,10.0.1.1,10.0.1.2,10.0.1.3 10.0.9.1,10.0.9.2", 3, "only 0 of the 2 nodes at", true},
		"dual stack, IPv4 answers":  {"fd09::1,10.0.1.1", 1, "", true},
		"dual stack, IPv6 answers":  {"10.0.9.1,fd01::1", 1, "", true},
	} {
		var seeds []seed
		for _, entry := range strings.Fields(c.list) {
			e := seed{name: entry}
			for text := range strings.SplitSeq(entry, ",") {
				if a, err := netip.ParseAddr(text); err == nil {
					e.addrs = append(e.addrs, netip.AddrPortFrom(a, 7946))
				}
			}
			seeds = append(seeds, e)
		}
		if why, others := judgeSeeds(seeds, replyOf, c.peers); !strings.Contains(why, c.why) || (why == "") != (c.why == "") || others != c.others {
			t.Errorf("%s: %q, names others: %v; want %q, %v", name, why, others, c.why, c.others)
		}
	}
}
