// Package testpage sends a critical alert through an Alertmanager, and finds out what became of it.
//
// Alertmanager does not report the notifications of one alert. It counts the requests of each kind
// of integration, so this package compares those counts from before and after the alert.
package testpage

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	lasts     = 5 * time.Minute // long enough for a pager to ring
	pollEvery = 500 * time.Millisecond
	// An alert that is older than its route's group_wait is sent at once. That leaves little time for
	// another notification to be taken for it.
	backdated = 2 * time.Minute
)

// Config says where to send the alert.
type Config struct {
	Address string            // of Alertmanager: a URL, or HOST:PORT
	Labels  map[string]string // in addition to those of a page
	Timeout time.Duration     // for the notifications, and for an alert from Prometheus
}

// Send posts the alert, waits for its notifications, and writes a line for each integration.
func Send(ctx context.Context, c Config, report io.Writer) error {
	if _, ok := c.Labels["failover"]; ok {
		return errors.New("the label failover would turn on a node's backup buckets")
	}
	deadline := time.Now().Add(c.Timeout)
	am, err := newAlertmanager(c.Address)
	if err != nil {
		return err
	}
	before, err := am.requests(ctx)
	if err != nil {
		return err
	}
	lastHeard, err := watchdogTime(ctx, am)
	if err != nil {
		return err
	}
	integrations, err := post(ctx, am, c.Labels)
	if err != nil {
		return err
	}
	outcomes, err := await(ctx, am, integrations, before, deadline)
	if err != nil {
		return err
	}
	var failed []string
	for _, i := range integrations {
		fmt.Fprintf(report, "%s: %s\n", i, outcomes[i.kind])
		if outcomes[i.kind] != accepted {
			failed = append(failed, i.kind)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("the page has not reached %s; Alertmanager's log has the cause", strings.Join(slices.Compact(failed), " or "))
	}
	fmt.Fprintf(report, "Check that the person on call has got the page. It resolves in %d minutes.\n", lasts/time.Minute)
	fmt.Fprintln(report, "Waiting for the next alert from Prometheus, which sends one about every minute.")
	if err := awaitWatchdog(ctx, am, lastHeard, deadline); err != nil {
		return err
	}
	fmt.Fprintln(report, "Prometheus reaches Alertmanager.")
	return nil
}

// post sends the alert, and returns the integrations that it is routed to.
func post(ctx context.Context, am *alertmanager, extra map[string]string) ([]integration, error) {
	run := "test-" + strings.ToLower(rand.Text()[:8]) // gives each run a group, and so an incident, of its own
	labels := map[string]string{"severity": "critical", "job": run}
	maps.Copy(labels, extra)
	maps.Copy(labels, map[string]string{"alertname": "OpenClawTestPage", "edge_cluster": run})
	now := time.Now()
	err := am.post(ctx, map[string]any{
		"labels": labels, "startsAt": now.Add(-backdated), "endsAt": now.Add(lasts),
		"annotations": map[string]string{
			"summary":     "Test page from OpenClaw Edge",
			"description": "Someone has run openclaw-edge alerts test. Nothing is wrong, and this page resolves by itself.",
			"runbook_url": "https://github.com/openclaw/edge/blob/main/alerts/RUNBOOK.md",
		},
	})
	if err != nil {
		return nil, err
	}
	found, err := am.alerts(ctx, "edge_cluster", run)
	switch {
	case err != nil:
		return nil, err
	case len(found) == 0:
		return nil, errors.New("the alert has already ended for Alertmanager; compare its clock with this machine's")
	case len(found[0].Status.SilencedBy) > 0:
		return nil, fmt.Errorf("the page is held back by the silence %s", strings.Join(found[0].Status.SilencedBy, ", "))
	case len(found[0].Status.InhibitedBy) > 0:
		return nil, errors.New("the page is held back by an inhibit rule, while another alert fires")
	}
	return am.integrations(ctx, found[0].Receivers)
}

type outcome string

const (
	accepted outcome = "accepted"
	rejected outcome = "FAILED"
	unsent   outcome = "NOT SENT in time"
)

// await returns the outcome of each kind of integration. A result must show twice, because
// Alertmanager counts a request just before its failure.
func await(ctx context.Context, am *alertmanager, all []integration, before map[string]requests, deadline time.Time) (map[string]outcome, error) {
	expected := map[string]float64{}
	for _, i := range all {
		expected[i.kind]++
	}
	var previous map[string]outcome
	for ; ; time.Sleep(pollEvery) {
		now, err := am.requests(ctx)
		if err != nil {
			return nil, err
		}
		outcomes := map[string]outcome{}
		for kind, count := range expected {
			switch {
			case now[kind].failed > before[kind].failed:
				outcomes[kind] = rejected
			case now[kind].total >= before[kind].total+count:
				outcomes[kind] = accepted
			default:
				outcomes[kind] = unsent
			}
		}
		isSettled := maps.Equal(outcomes, previous) && !slices.Contains(slices.Collect(maps.Values(outcomes)), unsent)
		if isSettled || time.Now().After(deadline) {
			return outcomes, nil
		}
		previous = outcomes
	}
}

// awaitWatchdog covers the part of a real page's path that the test alert skips. The watchdog
// outlasts its Prometheus by minutes, so it must arrive again.
func awaitWatchdog(ctx context.Context, am *alertmanager, lastHeard, deadline time.Time) error {
	for ; ; time.Sleep(pollEvery) {
		heard, err := watchdogTime(ctx, am)
		if err != nil || heard.After(lastHeard) {
			return err
		}
		if time.Now().After(deadline) {
			return errors.New("real alerts would not page, because Alertmanager gets no OpenClawWatchdog; check that Prometheus runs, and its rule_files and alerting")
		}
	}
}

// watchdogTime returns when Alertmanager last got the watchdog, by its own clock, or zero.
func watchdogTime(ctx context.Context, am *alertmanager) (latest time.Time, err error) {
	found, err := am.alerts(ctx, "alertname", "OpenClawWatchdog")
	for _, a := range found {
		if a.UpdatedAt.After(latest) {
			latest = a.UpdatedAt
		}
	}
	return latest, err
}
