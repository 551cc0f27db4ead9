package alerts

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
)

func TestTheDashboardIsWhatItsProgramWrites(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "run", "./grafana").Output()
	if err != nil || string(out) != read(t, "grafana/openclaw-edge.json") {
		t.Errorf("go run ./alerts/grafana > alerts/grafana/openclaw-edge.json (%v)", err)
	}
}

// dashboardExprs are the queries with Grafana's variables filled in.
func dashboardExprs(t *testing.T) (all []string) {
	t.Helper()
	var d struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal([]byte(read(t, "grafana/openclaw-edge.json")), &d); err != nil {
		t.Fatal(err)
	}
	fill := strings.NewReplacer("$__rate_interval", "1m", "$job", "edge", "$region", ".*", "$node", ".*", "$bucket", "per-user")
	for _, p := range d.Panels {
		for _, q := range p.Targets {
			if all = append(all, fill.Replace(q.Expr)); strings.Contains(all[len(all)-1], "$") {
				t.Errorf("%s: an unknown variable in %s", p.Title, q.Expr)
			}
		}
	}
	if len(all) < 25 {
		t.Errorf("only %d expressions", len(all))
	}
	return all
}
