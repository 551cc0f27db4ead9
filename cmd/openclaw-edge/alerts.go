package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/openclaw/edge/cmd/openclaw-edge/internal/testpage"
)

type alertsCmd struct {
	Test alertsTestCmd `cmd:"" help:"Send a test page through Alertmanager."`
}

func (*alertsCmd) Examples() string { return `openclaw-edge alerts test monitor.example:9093` }

type alertsTestCmd struct {
	Alertmanager string   `arg:"" help:"URL or HOST:PORT of Alertmanager."`
	Label        []string `placeholder:"NAME=VALUE" help:"Add this label to the alert, if your routes need it."`
	Timeout      string   `placeholder:"DURATION" default:"2m" help:"How long to wait for the notifications, and for an alert from Prometheus (default ${default})."`
}

func (*alertsTestCmd) Help() string {
	return `The command posts a critical alert, which wakes the person on call and resolves after five minutes. It turns on no backup bucket, and needs
no running node. It prints each integration that the alert was routed to, and whether that has accepted a notification.

The exit code is 1 if a notification fails or is not sent, if the alert is silenced, is routed like a warning or reaches no
integration, or if Alertmanager receives no further alert from Prometheus.`
}

func (*alertsTestCmd) Examples() string {
	return `openclaw-edge alerts test monitor.example:9093

# With the Prometheus Operator, which routes by namespace.
openclaw-edge alerts test http://127.0.0.1:9093 --label namespace=limits`
}

func (c *alertsTestCmd) run() error {
	timeout, err := time.ParseDuration(c.Timeout)
	if err != nil || timeout <= 0 {
		return fmt.Errorf("--timeout: %q is not a duration such as 30s", c.Timeout)
	}
	labels := map[string]string{}
	for _, label := range c.Label {
		name, value, _ := strings.Cut(label, "=")
		if name == "" || value == "" {
			return fmt.Errorf("--label: %q is not NAME=VALUE", label)
		}
		labels[name] = value
	}
	return testpage.Send(context.Background(), testpage.Config{Address: c.Alertmanager, Labels: labels, Timeout: timeout}, stdout)
}
