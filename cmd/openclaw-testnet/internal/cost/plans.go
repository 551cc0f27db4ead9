package cost

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/local"
)

// plan is the limits as some customers have them.
type plan struct {
	name    string                     // "": the customers have no plan
	id      string                     // its name on the nodes, which needs no quoting in a key or in CSV
	limits  map[string]crdt.Definition // all limits, by name
	entries []string                   // the limits whose sizes it sets
}

func (p plan) changes(d crdt.Definition) bool { return slices.Contains(p.entries, d.Name) }

// plansOf returns the defaults, and then each plan that has an entry.
func plansOf(definitions []crdt.Definition) []plan {
	defaults := make(map[string]crdt.Definition)
	for _, d := range definitions {
		if !d.PlanEntry {
			defaults[d.Name] = d
		}
	}
	plans := []plan{{limits: defaults}}
	for _, entry := range definitions {
		limit, name, _ := entry.OfPlan()
		d, found := defaults[limit]
		if !found {
			continue
		}
		i := slices.IndexFunc(plans, func(p plan) bool { return p.name == name })
		if i < 0 {
			i = len(plans)
			plans = append(plans, plan{name: name, id: fmt.Sprintf("Plan%d.", i), limits: maps.Clone(defaults)})
		}
		d.Capacity, d.Rate = entry.Capacity, entry.Rate
		plans[i].limits[limit] = d
		plans[i].entries = append(plans[i].entries, limit)
	}
	return plans
}

// assignPlans imports the plans of the targets' keys, as an operator would.
func assignPlans(ctx context.Context, net *local.Testnet, targets []*target) error {
	rows := make(map[string]bool)
	for _, t := range targets {
		if t.plan.name == "" {
			continue
		}
		for _, r := range t.requests {
			rows[r.key+","+t.plan.id+"\n"] = true
		}
	}
	if len(rows) == 0 {
		return nil
	}
	api, _, err := net.Cluster.Machines[0].Node.Handlers()
	if err != nil {
		return fmt.Errorf("assigning plans: %w", err)
	}
	csv := "key,plan\n" + strings.Join(slices.Sorted(maps.Keys(rows)), "")
	ctx = context.WithoutCancel(ctx) // its channel belongs outside the bubble
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1/-/plans", strings.NewReader(csv))
	request.RemoteAddr = "127.0.0.1:1"
	request.Header.Set("Authorization", "Bearer "+net.OperatorToken)
	request.Header.Set("Content-Type", "text/csv")
	response := httptest.NewRecorder()
	api.ServeHTTP(response, request)
	if response.Code != http.StatusOK {
		return fmt.Errorf("assigning plans: status %d: %s", response.Code, response.Body)
	}
	return nil
}
