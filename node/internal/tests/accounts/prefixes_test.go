package accounts

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const (
	smallClients = "{ip: true}"
	largeClients = "{ip: true, ipv4_prefix: 24, ipv6_prefix: 48}"
)

// prefixCase has the network that counts as one client with the setting smallClients, and the wider
// one with largeClients. Its three addresses are inside both networks, only inside the wider one,
// and outside both.
type prefixCase struct{ small, large, inside, neighbor, outside string }

var prefixCases = []prefixCase{
	{"2001:db8:1:2::/64", "2001:db8:1::/48", "2001:db8:1:2::5", "2001:db8:1:3::5", "2001:db8:2:2::5"},
	{"203.0.113.7", "203.0.113.0/24", "203.0.113.7", "203.0.113.8", "203.0.114.7"},
}

// prefixStory is a node on which a test edits the prefix lengths of the key named net.
type prefixStory struct {
	*harness.Operator
	prefixCase
	version uint64
}

// storeUnmarkedBlock blocks an address without ledger.Terms.Network, as older releases did.
func (s *prefixStory) storeUnmarkedBlock(address string) {
	accounts := s.Node.Accounts()
	values, _, err := account.Entries(accounts, &account.Change{Key: "net", Value: address, Blocked: new("old")})
	if err != nil {
		s.T.Fatal(err)
	}
	for _, value := range values {
		if _, err := accounts.Customers.Set("net", value, func(plan, _ string) (string, string) { return plan, "old" }); err != nil {
			s.T.Fatal(err)
		}
	}
}

// eachPrefixCase plays a story for both address families, with blocks stored as this release and as
// older releases store them.
func eachPrefixCase(t *testing.T, source string, play func(s *prefixStory)) {
	for _, c := range prefixCases {
		for _, older := range []bool{false, true} {
			harness.Story(t, 1, blockLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
				s := &prefixStory{Operator: nodes[0], prefixCase: c, version: 1}
				s.edit(source)
				if older {
					s.storeUnmarkedBlock(c.inside)
				} else {
					s.OK("PUT " + entry(c.inside) + "?blocked=old")
				}
				s.want(c.inside, "^403 ")
				play(s)
			})
		}
	}
}

func entry(value string) string { return "/-/plans/net=" + url.PathEscape(value) }

func (s *prefixStory) edit(source string) {
	s.version++
	s.Config = fixture.WithFile(s.T, s.Config, fmt.Sprintf(`version: %d
keys: {net: %s, user: {header: X-User-ID}}
limits:
  - {name: rate, key: net, capacity: 1000, refill_rate: 1}
  - {name: exact, key: net, capacity: 1000, window: day, strict: true}
  - {name: pair, key: [user, net], capacity: 1000, window: day}
  - {name: calls, key: net, capacity: 1000, in_flight: true}
groups: {both: [rate, pair]}
plans: {pro: {rate: 2000}}
`, s.version, source))
	if err := s.Replace(s.Config.Limits, s.version, s.Config.Discard...); err != nil {
		s.T.Fatal(err)
	}
	time.Sleep(10 * time.Second)
}

// want checks the responses of all kinds of limits to an address.
func (s *prefixStory) want(address, pattern string) {
	s.T.Helper()
	for _, path := range []string{
		"take/rate/", "take/rate?net=", "take/exact/", "take/pair/ann|", "take/pair?user=" + strings.Repeat("x", 300) + "&net=", "take/both?user=ann&net=", "reserve/calls/",
	} {
		s.Want("POST /v1/"+path+address, pattern)
	}
	s.Want("POST /v1/take/exact/"+address, pattern, "same-id")
}

func TestABlockKeepsItsAddressesWhenClientsGrow(t *testing.T) {
	eachPrefixCase(t, smallClients, func(s *prefixStory) {
		s.edit(largeClients)
		for range 2 {
			s.want(s.neighbor, "^200 ") // the shared bucket now caches that it is not blocked
			s.want(s.inside, `^403 .*"net=`+s.small+` is blocked"`)
			s.want(s.neighbor, "^200 ")
			s.Restart()
			time.Sleep(10 * time.Second)
		}
		s.Want("GET /-/plans", `"net=`+s.small+`","plan":"","blocked":"old"`)
		s.Want("GET /-/plans?orphaned=true", `"customers":\[\]`)
		s.Want("GET "+entry(s.small), `"net=`+s.small+`","plan":"","blocked":"old"`)
		usage := s.Want("GET /v1/usage?net="+s.inside, `"why":"The address is in net=`+s.small+`, a blocked part of net=`+s.large+`\."`)
		if !strings.Contains(usage, `"blocked_by":"net=`+s.small) || strings.Contains(usage, `"allowed":true`) {
			t.Errorf("usage: %s", usage)
		}
		s.Want("GET /v1/buckets/rate/"+s.inside, `"reason":"blocked"`)
		s.Want("GET /v1/buckets/rate?net="+s.inside, `"reason":"blocked"`)
		for _, path := range []string{"usage?net=", "buckets/rate/"} {
			if got := s.Want("GET /v1/"+path+s.neighbor, `"allowed":true`); strings.Contains(got, "blocked") {
				t.Errorf("the neighbor: %s", got)
			}
		}

		s.Want("PUT "+entry(s.small)+"?blocked=brief&blocked_for=1m&replace=true", `"customer":"net=`+s.small)
		s.edit(smallClients)
		s.edit(largeClients)
		s.want(s.inside, `^403 .*"net=`+s.small+` is blocked"`)
		s.want(s.neighbor, "^200 ")
		time.Sleep(time.Minute)
		s.want(s.inside, "^200 ")
	})
}

func TestABlockKeepsItsAddressesWhenClientsShrink(t *testing.T) {
	eachPrefixCase(t, largeClients, func(s *prefixStory) {
		s.edit(smallClients)
		for range 2 {
			s.want(s.inside, `^403 .*"net=`+s.large+` is blocked"`)
			s.want(s.neighbor, "^403 ")
			s.want(s.outside, "^200 ")
			s.Restart()
			time.Sleep(10 * time.Second)
		}
		s.Want("GET /v1/usage?net="+s.neighbor, "is in the blocked network net="+s.large)
		s.Want("GET /-/plans?orphaned=true", `"customers":\[\]`)
		s.OK("PUT "+entry(s.inside)+"?blocked=new", "DELETE "+entry(s.large))
		s.want(s.inside, "^403 ")
		s.want(s.neighbor, "^200 ")
	})
}

func TestRemovingAnOldBlockLeavesTheWiderNetworkAlone(t *testing.T) {
	for _, removal := range []string{"DELETE %s", "PUT %s?blocked="} {
		eachPrefixCase(t, smallClients, func(s *prefixStory) {
			s.edit(largeClients)
			s.OK("PUT " + entry(s.large) + "?blocked=new&plan=pro")
			for range 2 { // the second request is a retry
				s.Want(fmt.Sprintf(removal, entry(s.small)), `"customer":"net=`+s.small+`","plan":"","changed".*"blocked_by":"net=`+s.large)
				s.want(s.inside, `^403 .*"net=`+s.large+` is blocked"`)
			}
			s.Want("PUT "+entry(s.large)+"?blocked=", `"plan":"pro"`)
			s.want(s.inside, "^200 ")

			// The entry for the small network is gone now, so an address in a request stands for
			// the whole wider network.
			time.Sleep(time.Second)
			s.Want("PUT "+entry(s.inside)+"?blocked=new", `"customer":"net=`+s.large)
			s.want(s.neighbor, "^403 ")
			s.OK(fmt.Sprintf(removal, entry(s.inside)))
			s.want(s.neighbor, "^200 ")
		})
	}
}

func TestPlansOfAnotherPrefixLengthAreOrphaned(t *testing.T) {
	eachPrefixCase(t, smallClients, func(s *prefixStory) {
		s.OK("PUT "+entry(s.inside)+"?blocked=&plan=pro", "PUT "+entry(s.outside)+` {"overrides":{"rate":5}}`)
		s.Want("GET /-/plans?orphaned=true", `"customers":\[\]`)
		s.edit(largeClients)
		s.Want("GET /-/plans?orphaned=true", `"net=`+s.small+`","plan":"pro".*"overrides"`)
		s.Want("PUT "+entry(s.small)+"?plan=pro", `"customer":"net=`+s.large)
		s.OK("DELETE " + entry(s.small))
		s.Want("GET /v1/buckets/rate/"+s.neighbor, `"capacity":2000`)
		s.edit(smallClients)
		s.Want("GET /-/plans?orphaned=true", `"customers":\[{"customer":"net=`+s.large+`"[^{]*}\]`)
	})
}

func TestAnOldBlockAddsNoAllocationsToATake(t *testing.T) {
	eachPrefixCase(t, smallClients, func(s *prefixStory) {
		s.edit(largeClients)
		allocs := func() float64 { return testing.AllocsPerRun(100, func() { s.Take("rate", s.neighbor, 1) }) }
		with := allocs()
		s.OK("DELETE " + entry(s.small))
		if without := allocs(); with > without {
			s.T.Errorf("%v allocations with the block, %v without", with, without)
		}
	})
}

func TestABlockSurvivesAnEditOfOneOfSeveralLimits(t *testing.T) {
	const limits = "limits:\n  - {name: a, key: {ip: true, ipv6_prefix: 48}, capacity: 9, refill_rate: 1}\n" +
		"  - {name: b, key: {ip: true, ipv6_prefix: %d}, capacity: 9, refill_rate: 1}\n"
	harness.Story(t, 1, fmt.Sprintf(limits, 48), func(_ *memnet.Network, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("PUT /-/plans/ip=2001:db8:1::1?blocked=x")
		a.Reload(2, fmt.Sprintf(limits, 64))
		a.Want("POST /v1/take/b/2001:db8:1:2::1", "^403 ")
		a.OK("PUT /-/plans/ip=2001:db8:2::1?blocked=x", "POST /v1/take/b/2001:db8:2:2::1")
	})
}
