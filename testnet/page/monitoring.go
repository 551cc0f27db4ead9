package page

import "net/http"

// serveTargets lists the nodes' metrics addresses in the format of Prometheus's http_sd_configs. A node that is
// down stays listed, so that its scrapes fail.
func (h *hub) serveTargets(w http.ResponseWriter, _ *http.Request) {
	var targets []string
	for _, m := range h.w.Machines() { // safe outside the hub's goroutine
		targets = append(targets, m.Metrics)
	}
	respond(w, http.StatusOK, "application/json", []map[string][]string{{"targets": targets}})
}

// serveAlerts responds with 204 if the testnet runs without Prometheus and Alertmanager.
func (h *hub) serveAlerts(w http.ResponseWriter, r *http.Request) {
	if h.alerts == nil {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	h.alerts.ServeHTTP(w, r)
}
