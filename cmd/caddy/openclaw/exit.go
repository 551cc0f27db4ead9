package openclaw

import (
	"context"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyevents"

	"github.com/openclaw/edge/node/config"
)

// exitSaver saves usage when Caddy begins to exit. The node's final snapshot can be too late: Caddy
// waits for open responses before Cleanup, and its systemd unit kills it after 5 s.
type exitSaver struct{ host *host }

func (a *App) saveOnExit(ctx caddy.Context) error {
	if a.cfg.Persist.Backend == config.BackendNone && a.cfg.Persist.RedisURL == "" {
		return nil
	}
	events, err := ctx.App("events")
	if err != nil {
		return err
	}
	return events.(*caddyevents.App).On("stopping", exitSaver{a.host})
}

// Handle implements caddyevents.Handler. Reloads emit the event too. Caddy cancels ctx before Cleanup.
func (s exitSaver) Handle(ctx context.Context, _ caddy.Event) error {
	if caddy.Exiting() {
		s.host.saving.Go(func() { s.save(ctx) })
	}
	return nil
}

// save takes two snapshots. The second has the requests that were decided while Caddy closed its
// listeners.
func (s exitSaver) save(ctx context.Context) {
	for _, pause := range []time.Duration{100 * time.Millisecond, 2 * time.Second} {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
		if err := s.host.node.Load().Snapshot(ctx); err == nil {
			s.host.log.Load().Info("saved usage while Caddy waits for open responses")
		} else if ctx.Err() == nil {
			s.host.log.Load().Error("cannot save usage while Caddy waits for open responses", "err", err)
		}
	}
}
