package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/openclaw/edge/alerts"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/page"
)

// tuneForAlerts gives the nodes of a testnet timers that suit the faster rules.
func tuneForAlerts(cfg *local.Config) {
	tune := cfg.Tune
	cfg.Tune = func(c *config.Config) {
		if tune != nil {
			tune(c)
		}
		// A restarted node must reconcile before OpenClawReconcileStale fires: the rule counts from
		// the start of the process.
		c.Persist.ReconcileEvery = 10 * time.Second
	}
}

// serve runs the page until ctx ends, and with --alerts also Prometheus and Alertmanager. It calls
// started once they run.
func (c *pageCmd) serve(ctx context.Context, testnet *local.Testnet, l net.Listener, started func()) error {
	if !c.Alerts {
		started()
		return page.Run(ctx, testnet, l)
	}
	nodes := map[string]string{}
	for _, m := range testnet.Machines() {
		nodes[m.Name] = "http://" + m.HTTP // a node keeps its ports when it restarts
	}
	status, stop, err := alerts.Rehearse("http://"+l.Addr().String()+"/targets", nodes, testnet.OperatorToken)
	if err != nil {
		return fmt.Errorf("--alerts: %w", err)
	}
	started()
	return errors.Join(page.RunWithAlerts(ctx, testnet, l, status), stop())
}
