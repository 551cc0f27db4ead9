package server

import (
	"context"
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/server/control"
)

// systemd's Type=notify. Without a NOTIFY_SOCKET all of this does nothing; its errors are
// systemd's to notice.

// notifySystemd sends a state, unless the node only adds its API to another program, whose unit it is.
func (s *Server) notifySystemd(state string) {
	if !s.Settings.NoListen || !s.Settings.ServeAPI {
		_, _ = daemon.SdNotify(false, state)
	}
}

// NotifyStillStopping asks for half a minute more: systemd kills only a stop that is silent for longer.
func (s *Server) NotifyStillStopping() {
	s.notifySystemd(fmt.Sprintf("EXTEND_TIMEOUT_USEC=%d\n%s", (30 * time.Second).Microseconds(), daemon.SdNotifyWatchdog))
}

// acceptReloads serves the unit's ExecReload, unless the process belongs to another program.
func (s *Server) acceptReloads(ctx context.Context, g *errgroup.Group) {
	cfg := s.Settings
	if cfg.NoListen {
		return
	}
	socket := &control.Server{
		Reload:    func() (api.Reloaded, error) { return s.reload.forOperator("systemctl reload", false) },
		Variables: []string{cfg.APITokenEnv, cfg.APIReadTokenEnv, cfg.AdminTokenEnv, cfg.Persist.TokenEnv},
	}
	if err := socket.Listen(); err != nil {
		s.Log.Debug("cannot accept reloads by process ID; the reload command will use the HTTP API", "err", err)
		return
	}
	g.Go(func() error { socket.Run(ctx); return nil })
}

// watchdog tells systemd that the node lives, twice as often as it asks, each time after
// Ready has returned: a call that hangs on a lock gets the process restarted.
func (s *Server) watchdog(ctx context.Context) error {
	interval, err := daemon.SdWatchdogEnabled(false)
	if err != nil || interval == 0 {
		return nil
	}
	tick := time.NewTicker(interval / 2)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			s.Ready()
			s.notifySystemd(daemon.SdNotifyWatchdog)
		}
	}
}
