//go:build unix

package alerts

import (
	"fmt"
	"net/http"

	"github.com/openclaw/edge/alerts/internal/monitoring"
)

// Rehearse starts Prometheus and Alertmanager from the PATH, on loopback, with the shipped rules
// and routes at a higher speed, for openclaw-testnet --alerts. Prometheus finds its targets at
// targetsURL. nodes maps each node's name to the URL of its API, and token is their operator token.
//
// status serves the alerts and notifications for the testnet's page. stop ends both programs.
func Rehearse(targetsURL string, nodes map[string]string, token string) (status http.Handler, stop func() error, err error) {
	jobs := fmt.Sprintf("[{job_name: openclaw-edge, http_sd_configs: [{url: %q, refresh_interval: 2s}]}]", targetsURL)
	stack, err := monitoring.Start(monitoring.Config{Files: shipped, Jobs: jobs, Nodes: nodes, Token: token})
	if err != nil {
		return nil, nil, err
	}
	return stack, stack.Close, nil
}
