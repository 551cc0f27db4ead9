package frontends

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/seeds"
)

const reservedLimits = orgKey + `
limits:
  - {name: requests, key: org, capacity: 100, window: lifetime}
  - {name: tokens, key: org, capacity: 1000, window: lifetime, counts: tokens}
  - {name: money, key: org, capacity: 1000, window: lifetime, counts: usd}
  - {name: spare, key: org, capacity: 1000, window: lifetime, counts: spare}
  - {name: gpu, key: org, capacity: 4, in_flight: true}
  - {name: trial, key: org, capacity: 100, window: lifetime, shadow: true}
`

func TestRunningCallsSurviveAChangeOfTheirGroup(t *testing.T) {
	seeds.SkipSlow(t)
	const before = reservedLimits + "groups: {chat: [requests, tokens, money]}"
	for name, after := range map[string]string{
		"larger":         reservedLimits + "groups: {chat: [requests, tokens, money, gpu, spare]}",
		"smaller":        reservedLimits + "groups: {chat: [requests, tokens]}",
		"gone":           reservedLimits,
		"amount renamed": strings.Replace(before, "counts: usd", "counts: cents", 1),
		"names swapped":  strings.NewReplacer("counts: usd", "counts: tokens", "counts: tokens", "counts: usd").Replace(before),
		"counts removed": strings.Replace(before, ", counts: usd", "", 1),
	} {
		for _, restart := range []bool{false, true} {
			c := fixture.WithFile(t, fixture.Config(t), "version: 1\n"+before)
			n, at, stop := nodetest.Start(t, c, inside.New)
			f := &frontEnds{Running: harness.Running{Node: n, Endpoint: fixture.Endpoint{HTTPAddr: at.HTTP}}, t: t}
			ann := fixture.IDOf(f.mustCall("POST", "/v1/reserve/chat/ann?tokens=100&usd=200"))
			bob := fixture.IDOf(f.mustCall("POST", "/v1/reserve/chat/bob?tokens=100&usd=200"))
			c = fixture.WithFile(t, c, "version: 2\n"+after)
			if restart {
				stop()
				f.Node, at, stop = nodetest.Start(t, c, inside.New)
				f.HTTPAddr = at.HTTP
			} else if err := n.Replace(c.Limits, 2, c.Discard...); err != nil {
				t.Fatal(err)
			}
			ann = fixture.IDOf(f.mustCall("POST", "/v1/renew/"+ann+"?tokens=4&usd=8&ttl=60s"))
			f.mustCall("POST", "/v1/settle/"+ann+"?tokens=6&usd=12")
			f.mustCall("POST", "/v1/settle/"+bob+"?tokens=10&usd=20")
			for _, key := range []string{"ann", "bob"} {
				if got := [4]float64{f.used("tokens/" + key), f.used("money/" + key), f.used("gpu/" + key), f.used("spare/" + key)}; got != [4]float64{10, 20} {
					t.Errorf("%s, restart %v: %s has used %v, want 10 20 0 0", name, restart, key, got)
				}
			}
			fixture.Client.CloseIdleConnections()
			stop()
		}
	}
}

func TestAnEmptyReservationRefundsNothing(t *testing.T) {
	f := startFrontEnds(t, reservedLimits)
	f.mustCall("POST", "/v1/take/tokens/ann?tokens=100")
	for _, used := range []string{"0", "0", "7"} {
		f.mustCall("POST", "/v1/settle/"+fixture.IDOf(f.mustCall("POST", "/v1/reserve/tokens/ann?tokens=0"))+"?tokens="+used)
	}
	if used := f.used("tokens/ann"); used != 107 {
		t.Errorf("%v used, want 107", used)
	}
}

func TestRedisReservesInShadowModeAndDeniesBlocks(t *testing.T) {
	f := startFrontEnds(t, reservedLimits)
	f.expect(f.commands("PING", "RESERVE trial ann cost=5", "PING"), `^\+PONG \*6 \$32 \S+ :0 :100 :95 .*\+PONG`)
	f.mustCall("PUT", "/-/plans/org=bad?blocked=unpaid")
	f.expect(f.commands("RESERVE trial bad", "RESERVE gpu bad", "RESERVE tokens ann tokens=1001"), `^(\*6 \$0  :1 :\d+ :\d+ :-1 :-1 ){3}`)
}
