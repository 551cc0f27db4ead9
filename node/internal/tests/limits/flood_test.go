package limits

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// guideLimits has the guides' login limit, ban, chain, meter and group.
const guideLimits = `limits:
  - {name: login, key: org, capacity: 3, refill_rate: 3/15m, strict: true}
  - {name: trap, key: org, capacity: 1, refill_rate: 1/h, lockout: 1h, count_when: {path: /.env}}
  - {name: trial, key: org, capacity: 10, window: lifetime, strict: true, then: credits}
  - {name: credits, key: org, capacity: 0, window: lifetime, strict: true}
  - {name: metered, key: org, capacity: unlimited, window: month, strict: true}
  - {name: burst, key: org, capacity: 8, refill_rate: 1/h}
  - {name: daily, key: org, capacity: 12, window: day}
  - {name: sliding, key: org, capacity: 5, window: hour, sliding: true}
groups: {api: [burst, daily]}
`

// guideCalls are the requests of ordinary users, with the limits that they involve.
var guideCalls = []struct{ request, limits string }{
	{"POST /v1/take/login/%s", "login"},
	{"POST /v1/charge/trap/%s?cost=1", "trap"},
	{"POST /v1/take/trap/%s", "trap"},
	{"POST /v1/topup/credits/%s?tokens=5", "trial credits"},
	{"POST /v1/take/trial/%s?cost=4", "trial credits"},
	{"POST /v1/take/metered/%s?cost=1000", "metered"},
	{"POST /v1/charge/metered/%s?cost=7", "metered"},
	{"POST /v1/take/api/%s?cost=3", "burst daily"},
	{"POST /v1/take/daily/%s?cost=5", "daily"},
	{"POST /v1/take/burst/%s?cost=3", "burst"},
	{"POST /v1/take/sliding/%s?cost=2", "sliding"},
}

var verdictFields = regexp.MustCompile(`^\d+|"(key|allowed|reason|remaining|used|topped_up)":[^,}]*`)

// playFlood returns what ordinary users of the other limits are told during a flood, followed by
// the exports of those limits.
func playFlood(t *testing.T, seed uint64, maxMemory int64) (told []string) {
	random := rand.New(rand.NewPCG(seed, 0))
	targets := []string{"login", "trap", "trial", "metered", "burst", "daily", "sliding"}
	random.Shuffle(len(targets), func(i, j int) { targets[i], targets[j] = targets[j], targets[i] })
	targets, others := targets[:1+seed%2], targets[1+seed%2:]
	isFlooded := func(limit string) bool { return slices.Contains(targets, limit) }
	inTurn := random.IntN(2) == 0

	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		// The runs are compared to a thousandth of a token. So they begin at the same instant, however
		// long the start takes, and between two ticks, whose order with a call would be random.
		begin := time.Now().Add(7*time.Second + 5*time.Millisecond)
		machines := harness.StartCluster(t, net, 1, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, guideLimits))
			c.MaxMemory = maxMemory
		})
		defer harness.StopAll(machines...)
		time.Sleep(time.Until(begin))
		o := harness.NewOperator(machines[0])
		call := func(users int) {
			c := guideCalls[random.IntN(len(guideCalls))]
			request := fmt.Sprintf(c.request, fmt.Sprint("user-", random.IntN(users)))
			if !slices.ContainsFunc(strings.Fields(c.limits), isFlooded) {
				told = append(told, fmt.Sprint(request, verdictFields.FindAllString(o.Send(request), -1)))
			}
		}
		const keys = 9000 // for each target; a third more than fit
		for i := range keys * len(targets) {
			target := targets[i%len(targets)]
			if inTurn {
				target = targets[i/keys]
			}
			if target == "trap" {
				o.Send("POST /v1/charge/trap/" + junk(i) + "?cost=1")
			} else if _, err := o.Take(target, junk(i), 1); err != nil {
				t.Fatal(err)
			}
			if i%30 == 0 {
				call(10 + i/200)
				time.Sleep(10 * time.Millisecond)
			}
		}
		wantShortage(o, maxMemory > 0)
		time.Sleep(20 * time.Second)
		for range 300 {
			call(150)
		}
		time.Sleep(time.Second)
		for _, limit := range append(others, "credits") {
			rows := strings.Split(o.Send("GET /-/usage?limit="+limit), "{")
			for i, row := range rows {
				rows[i] = fmt.Sprint(limit, verdictFields.FindAllString(row, -1))
			}
			told = append(told, slices.Sorted(slices.Values(rows))...)
		}
	})
	return told
}

func TestAFloodChangesNothingInOtherLimits(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 4, func(t *testing.T, seed uint64) {
		got, want := playFlood(t, seed, 64<<20), playFlood(t, seed, 0)
		for i := range min(len(got), len(want)) {
			if got[i] != want[i] {
				t.Fatalf("with a memory limit: %s\nwithout: %s", got[i], want[i])
			}
		}
		if all := fmt.Sprint(want); len(got) != len(want) || !strings.Contains(all, `"used"`) || !strings.Contains(all, "[429 ") {
			t.Errorf("%d results with a memory limit, and %d without, which must include exports and denials", len(got), len(want))
		}
	})
}
