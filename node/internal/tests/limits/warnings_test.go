package limits

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

// The edit from beforeEdit to afterEdit removes three limits, a key and a plan, and changes the key
// of a fourth limit.
const (
	beforeEdit = `limits:
  - {name: quota, key: org, capacity: 5, window: day}
  - {name: login, key: org, capacity: 1, refill_rate: 1, lockout: 1h}
  - {name: seats, key: org, capacity: 1, in_flight: true, ttl: 1h}
  - {name: site, key: ip, capacity: 5, refill_rate: 1/h}
plans: {pro: {quota: 9}}`
	afterEdit   = "limits: [{name: site, key: {ip: true, ipv6_prefix: 48}, capacity: 5, refill_rate: 1/h}]"
	allSubjects = "login quota seats site org pro"
)

var dataWarning = regexp.MustCompile(`config: (?:limit|plan|no limit is keyed by) (\w+)(?: |: key)`)

// wantWarnings applies the edit, and checks which limits, keys and plans the node warns about.
func wantWarnings(n *harness.Operator, how, want string) {
	n.T.Helper()
	switch how {
	case "reload":
		n.Reload(2, afterEdit)
	case "restart that keeps the plan": // which does not wait for the customers of its peers
		n.Config = fixture.WithFile(n.T, n.Config, harness.AccountsFile(2, afterEdit+"\nplans: {pro: {}}"))
		n.Restart()
	default:
		n.Config = fixture.WithFile(n.T, n.Config, harness.AccountsFile(2, afterEdit))
		n.Restart()
	}
	var got []string
	for _, match := range dataWarning.FindAllStringSubmatch(n.Log.String(), -1) {
		got = append(got, match[1])
	}
	if strings.Join(got, " ") != want {
		n.T.Errorf("a %s warns about %q, want %q", how, got, want)
	}
}

func TestAnEditWarnsOnlyAboutExistingData(t *testing.T) {
	harness.LongStory(t)
	for _, c := range []struct{ name, request, want string }{
		{"nothing", "GET /v1/usage?org=ann", ""},
		{"quota", "POST /v1/take/quota/ann", "quota"},
		{"token bucket", "POST /v1/take/site/2001:db8::1", "site"},
		{"lockout", "POST /v1/take/login/ann", "login"},
		{"running call", "POST /v1/reserve/seats/ann", "seats"},
		{"top-up", "POST /v1/topup/quota/ann?tokens=1", "quota"},
		{"override", `PUT /-/plans/org=ann {"overrides":{"quota":{"capacity":7}}}`, "quota org"},
		{"plan", "PUT /-/plans/org=ann?plan=pro", "org pro"},
		{"block", "PUT /-/plans/ip=2001:db8::1?blocked=abuse", "site"},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, how := range []string{"reload", "restart"} {
				if c.name == "plan" && how == "restart" {
					continue // a start rejects that edit
				}
				harness.Story(t, 1, beforeEdit, func(_ *memnet.Network, nodes []*harness.Operator) {
					nodes[0].OK(c.request)
					if c.name == "lockout" {
						nodes[0].Want(c.request, "^429")
						time.Sleep(15 * time.Minute) // only the lockout is left
					}
					wantWarnings(nodes[0], how, c.want)
				})
			}
		})
	}
}

func TestAnEditWarnsAboutDataThatPeersMayHave(t *testing.T) {
	for _, c := range []struct {
		how, want string
		cut       bool
	}{{"reload", "quota", false}, {"reload", allSubjects, true}, {"restart that keeps the plan", "login quota seats site org", false}} {
		harness.Story(t, 3, beforeEdit, func(net *memnet.Network, nodes []*harness.Operator) {
			harness.Partition(net, c.cut, nodes[2].Machine, nodes[0].Machine, nodes[1].Machine)
			nodes[2].OK("POST /v1/take/quota/ann")
			time.Sleep(20 * time.Second)
			wantWarnings(nodes[0], c.how, c.want)
		})
	}
}

func TestAnEditWarnsAboutDataThatAnUnreadStoreMayHave(t *testing.T) {
	for hangs, want := range map[bool]string{false: "", true: allSubjects} {
		harness.Story(t, 1, beforeEdit, func(_ *memnet.Network, nodes []*harness.Operator) {
			kv := fixture.NewSharedStore(t)
			if hangs {
				kv.Hung = make(chan struct{})
			}
			nodes[0].Config.Stores = &config.Stores{Primary: kv, Shared: true}
			nodes[0].Restart()
			wantWarnings(nodes[0], "reload", want)
		})
	}
}
