package reservations

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// Two chains share their last two quotas. The parameter is the window of the first quota.
const forkedLimits = `limits:
- {name: chat, key: org, capacity: 100, window: %s, then: bonus, strict: true}
- {name: images, key: org, capacity: 100, window: month, then: bonus, strict: true}
- {name: bonus, key: org, capacity: 100, window: month, then: credits, strict: true}
- {name: credits, key: org, capacity: 100, window: lifetime, strict: true}`

var forkedQuotas = []string{"chat", "images", "bonus", "credits"}

const forkedBalance = 400

func TestAStrictChainGrantsExactlyItsBalanceWhicheverQuotaIsNamed(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 12, func(t *testing.T, seed uint64) {
		window := []string{"hour", "day"}[seed%2]
		harness.Story(t, 1, fmt.Sprintf(forkedLimits, window), func(_ *memnet.Network, nodes []*harness.Operator) {
			for i := range uint64(40) {
				s := spender{t: t, o: nodes[0], Rand: rand.New(rand.NewPCG(seed, i)), key: fmt.Sprint("org", i)}
				s.play()
			}
		})
	})
}

// spender is a customer who keeps a ledger.
type spender struct {
	*rand.Rand
	t       *testing.T
	o       *harness.Operator
	key     string
	open    []openEstimate
	granted int // confirmed usage plus open estimates
	history []string
}

type openEstimate struct {
	ID       string
	estimate int
}

func (s *spender) play() {
	for range 25 {
		if len(s.open) > 0 && s.IntN(5) == 0 {
			s.settle()
			continue
		}
		s.ask([]string{"take", "reserve"}[s.IntN(2)], forkedQuotas[s.IntN(len(forkedQuotas))], 1+s.IntN(90))
	}
	for len(s.open) > 0 {
		s.settle()
	}
	for _, quota := range forkedQuotas {
		for cost := 256; cost > 0; cost /= 2 {
			s.ask("take", quota, cost)
		}
	}
	if s.granted != forkedBalance {
		s.t.Fatalf("only %d of %d could be spent: %q", s.granted, forkedBalance, s.history)
	}
}

func (s *spender) ask(verb, quota string, cost int) {
	status, body := s.o.Try(fmt.Sprintf("POST /v1/%s/%s/%s?cost=%d", verb, quota, s.key, cost), "")
	if status != http.StatusOK {
		return
	}
	s.history = append(s.history, fmt.Sprintf("%s %s %d", verb, quota, cost))
	s.granted += cost
	if s.granted > forkedBalance {
		s.t.Fatalf("%d of %d are granted: %q", s.granted, forkedBalance, s.history)
	}
	if verb == "reserve" {
		call := openEstimate{estimate: cost}
		if err := json.Unmarshal([]byte(body), &call); err != nil {
			s.t.Fatal(err)
		}
		s.open = append(s.open, call)
	}
}

func (s *spender) settle() {
	i := s.IntN(len(s.open))
	call := s.open[i]
	s.open = slices.Delete(s.open, i, i+1)
	used := min(call.estimate, s.IntN(2*call.estimate))
	s.o.OK(fmt.Sprintf("POST /v1/settle/%s?used=%d", call.ID, used))
	s.granted -= call.estimate - used
	s.history = append(s.history, fmt.Sprintf("settle %d of %d", used, call.estimate))
}

func TestAGroupsResetKeepsSpentCreditsDuringAnUnlimitedOverride(t *testing.T) {
	const limits = `limits:
- {name: daily, key: org, capacity: 100, window: day}
- {name: credits, key: org, capacity: 0, window: lifetime}
groups: {api: [daily, credits]}`
	harness.Story(t, 1, limits, func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.Want("POST /v1/topup/credits/ann?tokens=50", "^200", "payment")
		o.OK("POST /v1/take/api/ann?cost=30", `PUT /-/plans/org=ann {"overrides":{"credits":"unlimited"}}`, "POST /v1/reset/api/ann")
		o.Want("GET /v1/buckets/daily/ann", `"used":0,`)
		o.Want("GET /v1/buckets/credits/ann", `"used":30,`)
	})
}
