package page

import (
	"net/http"
	"slices"
	"strings"
)

type targetGroup struct {
	Targets []string          `json:"targets"`
	Labels  map[string]string `json:"labels,omitempty"`
}

// serveTargets lists the nodes' metrics addresses in the format of Prometheus's http_sd_configs. A
// node that is down stays listed, so that its scrapes fail. One that Prometheus is cut off from
// gets a path that does not exist.
func (h *hub) serveTargets(w http.ResponseWriter, _ *http.Request) {
	groups := []targetGroup{{Targets: []string{}}}
	for _, m := range h.w.Machines() { // safe outside the hub's goroutine
		if h.isUnscraped(m.Region) {
			groups = append(groups, targetGroup{[]string{m.Metrics}, map[string]string{"__metrics_path__": "/cut-off"}})
		} else {
			groups[0].Targets = append(groups[0].Targets, m.Metrics)
		}
	}
	respond(w, http.StatusOK, "application/json", groups)
}

func (h *hub) isUnscraped(region string) bool {
	_, is := h.unscraped.Load(region)
	return is
}

func (h *hub) doUnscraped(c command) (string, error) {
	if !slices.Contains(h.faults.names, c.Name) {
		return "", mistaken("unknown region %q; use one of %s", c.Name, strings.Join(h.faults.names, ", "))
	}
	if !c.On {
		h.unscraped.Delete(c.Name)
		return "Prometheus reaches " + c.Name + " again", nil
	}
	h.unscraped.Store(c.Name, nil)
	return "Prometheus is cut off from " + c.Name, nil
}

// serveAlerts responds with 204 if the testnet runs without Prometheus and Alertmanager.
func (h *hub) serveAlerts(w http.ResponseWriter, r *http.Request) {
	if h.alerts == nil {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	h.alerts.ServeHTTP(w, r)
}
