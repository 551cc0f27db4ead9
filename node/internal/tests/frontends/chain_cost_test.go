package frontends

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
)

// chainAndGroup returns two functions that take from a chain and from a group with the same number
// of quotas. hasPlan gives the customer a plan.
func chainAndGroup(t testing.TB, quotas int, hasPlan bool) (chain, group func()) {
	yaml, members := "limits:\n", []string{}
	for i := range quotas {
		const quota = "- {name: %s%d, key: org, capacity: 1000000000, window: month%s}\n"
		then := ""
		if i+1 < quotas {
			then = fmt.Sprint(", then: c", i+1)
		}
		yaml += fmt.Sprintf(quota, "c", i, then) + fmt.Sprintf(quota, "g", i, "")
		members = append(members, fmt.Sprint("g", i))
	}
	yaml += "groups: {all: [" + strings.Join(members, ", ") + "]}\nplans: {pro: {c0: 2000000000, g0: 2000000000}}"
	n := harness.StartNode(t, fixture.WithFile(t, fixture.Config(t), harness.AccountsFile(1, yaml)))
	if hasPlan {
		if got := n.Call(t, "PUT", "/-/plans/org=acme?plan=pro", ""); got.StatusCode != 200 {
			t.Fatal(got.Text)
		}
	}
	service, res := decision.Service{Limiter: n.Limiter}, new(decision.Result)
	take := func(name string) func() {
		req := &decision.Request{Name: name, Key: "acme"}
		return func() {
			if err := service.Do(req, res); err != nil || !res.Allowed {
				t.Fatal(res.Reason, err)
			}
		}
	}
	return take("c0"), take("all")
}

func TestTakeFromTheFirstQuotaOfAChainAllocatesNothing(t *testing.T) {
	for _, hasPlan := range []bool{false, true} {
		chain, _ := chainAndGroup(t, crdt.MaxChain, hasPlan)
		if allocs := fixture.Allocations(chain); allocs > 0 {
			t.Errorf("plan %v: %v allocations", hasPlan, allocs)
		}
	}
}

// BenchmarkChainAgainstGroup alternates between takes from a spending chain and from a group, and
// compares the fastest round of each. The chain must not be slower than the group.
func BenchmarkChainAgainstGroup(b *testing.B) {
	const round = 200
	for _, quotas := range []int{2, crdt.MaxChain} {
		for _, hasPlan := range []bool{false, true} {
			b.Run(fmt.Sprintf("quotas=%d/plan=%v", quotas, hasPlan), func(b *testing.B) {
				chain, group := chainAndGroup(b, quotas, hasPlan)
				best := [2]float64{math.MaxFloat64, math.MaxFloat64}
				for b.Loop() {
					for i, take := range [2]func(){chain, group} {
						began := time.Now()
						for range round {
							take()
						}
						best[i] = min(best[i], float64(time.Since(began))/round)
					}
				}
				b.ReportMetric(best[0], "ns/op")
				b.ReportMetric(best[0]/best[1], "chain/group")
			})
		}
	}
}
