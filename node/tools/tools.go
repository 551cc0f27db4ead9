// Package tools has what this repository's commands need of a node's implementation, which they
// cannot import. It is not for other programs, and any release may change it.
//
// It links no running node, so that openclawctl stays small.
package tools

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/accesslog/observe"
	"github.com/openclaw/edge/node/internal/accesslog/replay"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/plan/plancsv"
	"github.com/openclaw/edge/node/internal/request/netset"
	"github.com/openclaw/edge/node/internal/server/control"
	"github.com/openclaw/edge/node/internal/support/sheet"
	"github.com/openclaw/edge/node/internal/webhook"
)

// The arguments and results of this package's functions.
type (
	ReplayOptions  = replay.Options
	ReplayLog      = replay.Log
	ReplayReport   = replay.Report
	ObserveOptions = observe.Options
	Explanation    = caller.Explanation
)

// PlanEncoder writes customers in the format that POST /-/plans imports.
type PlanEncoder = plancsv.Encoder

// Replay plays access logs against the limits of a config, and reports whom they would deny. It
// needs no node, and writes no file.
func Replay(ctx context.Context, cfg config.Config, o ReplayOptions) (*ReplayReport, error) {
	return replay.Run(ctx, cfg, o)
}

// Observe reports the responses in a live access log to a node, until the log ends or ctx is canceled.
func Observe(ctx context.Context, o ObserveOptions) error { return observe.Run(ctx, o) }

// Explain says how each limit of a group treats a request, or all limits if name is empty.
func Explain(cfg config.Config, name string, r *http.Request) ([]Explanation, error) {
	return caller.Explain(cfg, name, new(caller.Direct(r)))
}

// CheckTokens returns what is wrong with the tokens that a config names.
func CheckTokens(c *config.Config) error { return access.Check(c) }

// ErrNoNode is the error of ReloadProcess for a process that is not a node of this release.
var ErrNoNode = control.ErrNoNode

// ReloadProcess reloads the node with a process ID. Tokens in the caller's environment that differ
// from the node's count as changes that need a restart.
func ReloadProcess(ctx context.Context, pid int) (api.Reloaded, error) {
	return control.Reload(ctx, pid)
}

// QuoteInvisible returns an ID as a literal if it has an invisible character, so that an import
// accepts it. It changes no other ID.
func QuoteInvisible(id string) string {
	if _, found := sheet.Invisible(id); found {
		return sheet.Quote(id, sheet.IsPlainID)
	}
	return id
}

// IsLoopback reports whether HOST or HOST:PORT names only this machine, without a name server.
func IsLoopback(host string) bool { return netset.IsLoopback(host) }

// SendTestWebhook sends one signed event of the type webhook.test to the receiver of a config, and
// returns its webhook-id. It needs no node.
func SendTestWebhook(ctx context.Context, cfg *config.Config) (id string, err error) {
	if cfg.Webhook == nil {
		return "", errors.New("the config has no webhook section; add one with url and secret_env")
	}
	if id, err = webhook.SendTest(ctx, cfg.Webhook, cfg.WebhookTransport); err != nil {
		return "", fmt.Errorf("webhook: %w", err)
	}
	return id, nil
}
