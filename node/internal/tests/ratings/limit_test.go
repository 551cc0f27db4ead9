package ratings

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const votingGroup = `limits:
  - {name: rater, capacity: 12, window: lifetime}
  - {name: address, key: ip, capacity: 9, window: lifetime}
  - {name: tenant, key: org, capacity: 20, window: lifetime}
  - {name: pair, key: [org, user], capacity: 5, window: lifetime}
groups: {per-user: [rater, address, tenant, pair]}
ratings: {limit: per-user}
`

// The test counts each bucket itself. A key comes from the body or a header, or is missing.
func TestAVoteTakesFromEachLimitOfItsGroup(t *testing.T) {
	capacities := map[string]int{"rater": 12, "address": 9, "tenant": 20, "pair": 5}
	seeds.Run(t, 5, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		harness.Story(t, 1, votingGroup, func(_ *memnet.Network, nodes []*harness.Operator) {
			o, used, stored := nodes[0], map[[2]string]int{}, map[[2]string]int{}
			isFull := func(b [2]string) bool { return used[b] >= capacities[b[0]] }
			for step := range 150 {
				subject, rater, vote := fmt.Sprint("s", random.IntN(3)), fmt.Sprint("rater-", random.IntN(6)), random.IntN(3)-1
				var named, headers []string
				choose := func(name, header, value string) string {
					switch random.IntN(3) {
					case 0:
						return rater
					case 1:
						named = append(named, fmt.Sprintf("%q:%q", name, value))
					default:
						headers = append(headers, header, value)
					}
					return value
				}
				address := choose("ip", "X-Forwarded-For", fmt.Sprint("10.0.0.", random.IntN(3)))
				org := choose("org", "X-Org", fmt.Sprint("org-", random.IntN(2)))
				user := choose("user", "X-User-ID", fmt.Sprint("user-", random.IntN(2)))
				buckets := [][2]string{{"rater", rater}, {"address", address}, {"tenant", org}, {"pair", org + "|" + user}}
				fits := !slices.ContainsFunc(buckets, isFull)
				_, exists := stored[[2]string{subject, rater}]
				counts := fits || vote == 0 && exists
				body := fmt.Sprintf(`{"vote":%d,"rater":%q,"keys":{%s}}`, vote, rater, strings.Join(named, ","))
				w := serve(o, post(subject, body, headers...))
				if want := map[bool]int{true: 200, false: 429}[counts]; w.Code != want {
					o.T.Fatalf("step %d: %s with %v got %d %s, want %d", step, body, headers, w.Code, w.Body, want)
				}
				if counts {
					stored[[2]string{subject, rater}] = vote
				}
				for _, b := range buckets {
					if fits {
						used[b]++
					}
					o.Want("GET /v1/buckets/"+b[0]+"/"+b[1], fmt.Sprintf(`"tokens":%d,`, capacities[b[0]]-used[b]))
				}
				o.Want(fmt.Sprintf(`POST /v1/rating-lookup {"subjects":[%q],"rater":%q}`, subject, rater), fmt.Sprintf(`"vote":%d}`, stored[[2]string{subject, rater}]))
			}
		})
	})
}

func TestVotesReadEachSourceOfAKey(t *testing.T) {
	for _, c := range []struct{ key, header, value, bucket string }{
		{"{cookie: sid, hash: false}", "Cookie", "a=b; sid=s1", "s1"},
		{"{query: token, hash: false}", "X-Forwarded-Uri", "/like?token=t1", "t1"},
		{"{path: 1}", "X-Forwarded-Uri", "/shop/like", "/shop"},
		{"{host: true}", "X-Forwarded-Host", "Shop.example.com", "shop.example.com"},
		{"{header: Authorization, hash: false}", "X-Client-Authorization", "Bearer k1", "k1"},
		{"{ip: true, ipv6_prefix: 48}", "X-Forwarded-For", "2001:db8:1:2::3", "2001:db8:1::/48"},
	} {
		yaml := fmt.Sprintf("limits: [{name: per-user, key: %s, capacity: 1, window: lifetime}]\n", c.key)
		harness.Story(t, 1, yaml, func(_ *memnet.Network, nodes []*harness.Operator) {
			for _, rater := range []string{"ann", "bob"} {
				nodes[0].OK(ballot("a", rater, 1)) // the rater stands in
				w := serve(nodes[0], post("b", fmt.Sprintf(`{"vote":1,"rater":%q}`, rater), c.header, c.value))
				isDenied := w.Code == http.StatusTooManyRequests && strings.Contains(w.Body.String(), fmt.Sprintf(`"key":%q`, c.bucket))
				if rater == "ann" && w.Code != http.StatusOK || rater == "bob" && !isDenied {
					t.Errorf("%s: %s got %d %s", c.key, rater, w.Code, w.Body)
				}
			}
		})
	}
}

func TestBadKeysOfAVoteAreRejected(t *testing.T) {
	harness.Story(t, 1, votingGroup, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.Want(`POST /v1/ratings/a {"vote":1,"rater":"ann","keys":{"orgs":"acme"}}`, `^400 .*unknown key \(accepted: ip, key, org, user\)`)
		o.Want(`POST /v1/ratings/a {"vote":1,"rater":"ann","keys":{"org":"a","ORG":"b"}}`, `^400 .*appears twice`)
		o.Want(`POST /v1/ratings/a {"vote":1,"rater":"ann","keys":{"ip":"home"}}`, `^400 .*invalid IP address`)
		o.Want(`POST /v1/ratings/a?rater=ann {"vote":1}`, `^400 .*no query`)
		if w := serve(o, post("a", `{"vote":1,"rater":"ann"}`, "X-Org", "a", "X-Org", "b")); w.Code != http.StatusBadRequest {
			t.Error(w.Code, w.Body)
		}
		wantTotals(t, o, "")
	})
}

func TestOneLimitOfAGroupNormalizesRaters(t *testing.T) {
	const others = "{name: a, key: ip, capacity: 9, window: day}, {name: b, key: {header: Authorization, hash: true}, capacity: 9, window: day}, " +
		"{name: c, key: {header: X-Name, lowercase: true}, capacity: 9, window: day}, {name: d, capacity: 9, window: day}"
	for group, want := range map[string]string{"a, b": "s,6,0", "a, b, c": "s,5,0", "c, d": "s,6,0"} {
		yaml := fmt.Sprintf("limits: [%s]\ngroups: {per-user: [%s]}\nratings: {limit: per-user}\n", others, group)
		harness.Story(t, 1, yaml, func(_ *memnet.Network, nodes []*harness.Operator) {
			for _, rater := range []string{"ann", "Ann", "Bo Lee", "Cy Lee", "2001:db8::1", "2001:db8::2"} {
				nodes[0].OK(ballot("s", rater, 1))
			}
			wantTotals(t, nodes[0], want)
		})
	}
}
