package alerts

import (
	"embed"
	"io/fs"
)

//go:embed rules alertmanager grafana/openclaw-edge.json
var shipped embed.FS

// Files returns the rules, the Alertmanager configuration and the dashboard, under their paths in
// this directory.
func Files() fs.FS { return shipped }
