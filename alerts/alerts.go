// Package alerts holds the monitoring configuration for OpenClaw Edge: Prometheus rules, Alertmanager
// routing, a Grafana dashboard and a runbook. Its Go code tests them, and generates the metrics reference.
// Rehearse runs them in a real Prometheus and Alertmanager, with package internal/monitoring.
//
//	nodes :9100 ──┐           rules/          rules fire               alertmanager/
//	              ├─▶ Prometheus ──────────────────────▶ Alertmanager ─┬─▶ Slack, PagerDuty, email
//	exporter :9101┘      │  ▲                                          ├─▶ POST /-/failover of a node
//	                     │  └ tests/: promtool, mutated                └─▶ dead man's switch
//	                     ▼
//	                  grafana/                            RUNBOOK.md: a section for each alert
//
// Rules join on (job, instance) and take the node, region and cluster from openclaw_build_info, so no
// job name is hard-coded. Installation is described in cmd/openclaw-edge/docs/operations/monitoring.md.
package alerts
