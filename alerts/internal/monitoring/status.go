package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"time"

	"github.com/openclaw/edge/node/api"
)

// status is what the testnet's page shows.
type status struct {
	Speed        int        `json:"speed"`
	Prometheus   string     `json:"prometheus"`
	Alertmanager string     `json:"alertmanager"`
	Problem      string     `json:"problem"` // why the rest may be incomplete
	Warm         bool       `json:"warm"`    // the rules have the minute of history that they need to name a cause
	Alerts       []alert    `json:"alerts"`
	Incidents    []Incident `json:"incidents"`
	Messages     []Message  `json:"messages"`
	Failover     []string   `json:"failover"` // the nodes that report it as on
}

type alert struct {
	State  string            `json:"state"` // pending or firing
	Labels map[string]string `json:"labels"`
}

// ServeHTTP responds with the alerts, the notifications and the nodes that have failed over, as JSON.
func (s *Stack) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	now := status{Speed: Speed, Prometheus: s.Prometheus, Alertmanager: s.Alertmanager, Incidents: s.Incidents(), Messages: s.messages()}
	var active struct{ Data struct{ Alerts []alert } }
	if err := getJSON(r.Context(), s.Prometheus+"/api/v1/alerts", "", &active); err != nil {
		now.Problem = "Prometheus is not responding: " + err.Error()
	}
	now.Alerts = active.Data.Alerts
	var history struct{ Data struct{ Result []any } }
	err := getJSON(r.Context(), s.Prometheus+"/api/v1/query?query=up+offset+"+(time.Minute/Speed).String(), "", &history)
	now.Warm = err == nil && len(history.Data.Result) > 0
	if err := getJSON(r.Context(), s.Alertmanager+"/api/v2/receivers", "", new(any)); err != nil {
		now.Problem = "Alertmanager is not responding: " + err.Error()
	}
	for name, url := range s.nodes {
		var stats api.Stats
		if getJSON(r.Context(), url+"/v1/stats", s.token, &stats) == nil && stats.Failover { // a node may be down
			now.Failover = append(now.Failover, name)
		}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(now) // fails only if the browser has left
}

func getJSON(ctx context.Context, url, token string, into any) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return json.NewDecoder(resp.Body).Decode(into)
}
